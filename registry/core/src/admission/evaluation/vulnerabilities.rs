//! What the rule `vulnerabilities` of a gate says about the scans of an image. Pure.

use std::collections::BTreeSet;

use super::{Facts, Objections};
use crate::admission::exceptions::{ExceptionScope, Exceptions};
use crate::admission::rules::CompiledGate;
use roadstead_api::gates::UnscannedRule;
use roadstead_config::input::quantities::format_milliseconds;
use roadstead_protocol::scan::ScanState;
use roadstead_protocol::scan::queries::PlatformScan;
use roadstead_types::assessment::{Assessment, Completeness};
use roadstead_types::finding::Finding;
use roadstead_types::message;
use roadstead_types::message::Message;
use roadstead_types::time::rfc3339;

impl CompiledGate {
    /// Whether it objects to a finding that no exception covers.
    pub fn counts(&self, finding: &Finding) -> bool {
        self.spec.vulnerabilities.as_ref().is_some_and(|rule| {
            finding.severity >= rule.severity && (finding.fixed.is_some() || !rule.counts_only_fixable())
        })
    }

    /// Whether it admits images without packages only because that was the default when it was stored.
    pub fn is_lenient(&self) -> bool {
        let rule = self.spec.vulnerabilities.as_ref().filter(|_| self.has_lenient_default);
        rule.is_some_and(|rule| rule.no_packages.is_none() && rule.unscanned == UnscannedRule::Refuse)
    }
}

/// Whether the scan of a platform is pending, and why it has no result.
fn not_scanned(scan: &PlatformScan, on: &Message) -> (bool, Message) {
    let recorded = scan.reason.as_ref().filter(|_| !scan.state.is_pending());
    let under_way = || {
        message!(
            "its scan is under way; try again, or see `roadstead scan`",
            "掃描進行中；請再試一次，或查看 `roadstead scan`"
        )
    };
    let why = recorded.map_or_else(under_way, Message::from);

    let advice = (scan.state == ScanState::Failed)
        .then(|| message!("`roadstead scan IMAGE` tries again", "可用 `roadstead scan IMAGE` 重試"));
    let why = Message::clauses([why].into_iter().chain(advice));
    (recorded.is_none(), message!("not scanned{on} ({why})", "未掃描{on}（{why}）", on, why))
}

impl Objections {
    pub(super) fn add_vulnerabilities(&mut self, gate: &CompiledGate, facts: &Facts<'_>, exceptions: &Exceptions) {
        let (Some(rule), max_age) = (&gate.spec.vulnerabilities, gate.max_database_age) else { return };

        let mut found = BTreeSet::new();
        let mut unscanned = Vec::new();
        for (scan, findings) in &facts.platforms {
            let on = scan
                .platform
                .as_ref()
                .map(|platform| message!(" on {platform:.40}", "（{platform:.40}）"))
                .unwrap_or_default();
            let Some(findings) = findings else {
                unscanned.push(not_scanned(scan, &on));
                continue;
            };

            // An outdated result has no assessment. It counts as it did until its new scan ends.
            match &scan.assessment {
                Some(Assessment { completeness: Completeness::Partial, reason }) => {
                    unscanned.push((
                        false,
                        message!(
                            "not scanned completely{on} ({why})",
                            "未完整掃描{on}（{why}）",
                            on = &on,
                            why = reason.as_deref().unwrap_or_default()
                        ),
                    ));
                }
                Some(Assessment { completeness: Completeness::NoPackages, .. })
                    if rule.no_packages.unwrap_or(rule.unscanned) == UnscannedRule::Refuse && !gate.is_lenient() =>
                {
                    self.certain.push(message!(
                        "no packages found{on} (to admit such images, set `vulnerabilities.noPackages: Allow` in the \
                         gate)",
                        "找不到套件{on}（若要放行這類映像檔，請在關卡設定 `vulnerabilities.noPackages: Allow`）",
                        on = &on
                    ));
                }
                _ => {}
            }

            let digests = [facts.digests.as_slice(), &[scan.digest]].concat();
            let scope = ExceptionScope { repository: facts.repository, digests: &digests, now: facts.now };
            for finding in findings.iter().filter(|finding| gate.counts(finding)) {
                if let Some(name) = exceptions.of_finding(finding, scope) {
                    self.exceptions.insert(name.to_owned());
                    continue;
                }

                let Finding { advisory, severity, package, version, fixed, .. } = finding;
                let fix = fixed
                    .as_ref()
                    .map(|fixed| message!(", fixed in {fixed:.60}", "，已於 {fixed:.60} 修正"))
                    .unwrap_or_default();
                found.insert((
                    std::cmp::Reverse(*severity),
                    message!(
                        "{advisory:.60} ({severity}) in {package:.100} {version:.60}{on}{fix}",
                        "{package:.100} {version:.60}{on} 中的 {advisory:.60}（{severity}）{fix}",
                        on = &on,
                        fix
                    ),
                ));
            }
        }

        self.certain.extend(found.into_iter().map(|(_, reason)| reason));
        if rule.unscanned == UnscannedRule::Allow {
            return;
        }

        if let Some(built) =
            facts.database.filter(|built| built.after(max_age) < facts.now && !facts.platforms.is_empty())
        {
            let age = format_milliseconds(max_age);
            self.certain.push(message!(
                "not scanned (the database of advisories is from {built}, more than {age} ago)",
                "未掃描（弱點資料庫建立於 {built}，已超過 {age}）",
                built = rfc3339(built)
            ));
        }

        for (is_pending, reason) in unscanned {
            if is_pending { &mut self.pending } else { &mut self.certain }.push(reason);
        }
    }
}
