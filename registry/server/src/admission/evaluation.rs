//! What a gate says about an image. Reports, checks and refusals all come from [`evaluate`]. Pure.

use std::collections::BTreeSet;

use super::rules::{CompiledGate, ExceptionScope, Exceptions};
use roadstead_api::gates::{GateResult, UnscannedRule};
use roadstead_config::input::quantities::format_milliseconds;
use roadstead_protocol::scan::ScanState;
use roadstead_protocol::scan::queries::PlatformScan;
use roadstead_types::digest::Digest;
use roadstead_types::finding::Finding;
use roadstead_types::repository_name::RepositoryName;
use roadstead_types::time::{Time, rfc3339};

const MAX_LISTED_REASONS: usize = 100;
const REASONS_IN_A_LINE: usize = 3;

/// What is known about an image.
#[derive(Debug)]
pub struct Facts<'f> {
    pub repository: &'f RepositoryName,
    /// Its own digest, and those of the image indexes that list it.
    pub digests: Vec<Digest>,
    /// Each with its findings, if it is scanned.
    pub platforms: Vec<(PlatformScan, Option<Vec<Finding>>)>,
    /// When the database was built.
    pub database: Option<Time>,
    pub now: Time,
}

/// Who has signed an image, or why no signature counts.
pub type Signed = Result<String, String>;

/// `signed` is `None` for a gate without signers.
pub fn evaluate(gate: &CompiledGate, facts: &Facts<'_>, signed: Option<Signed>, exceptions: &Exceptions) -> GateResult {
    let mut objections = Objections::default();
    objections.certain.extend(signed.clone().and_then(Result::err));
    objections.add_vulnerabilities(gate, facts, exceptions);
    let Objections { certain, pending, exceptions: mut used } = objections;
    let (mut waiting, mut reasons) = (certain.is_empty() && !pending.is_empty(), [certain, pending].concat());
    let scope = ExceptionScope { repository: facts.repository, digests: &facts.digests, now: facts.now };
    if let Some(name) = exceptions.of_gate(&gate.name, scope).filter(|_| !reasons.is_empty()) {
        (waiting, reasons, used) = (false, Vec::new(), BTreeSet::from([name.to_owned()]));
    }
    let more = reasons.split_off(reasons.len().min(MAX_LISTED_REASONS)).len() as u64;
    GateResult {
        gate: gate.name.clone(),
        mode: gate.scope.mode,
        reasons,
        more,
        waiting,
        signed_by: signed.and_then(Result::ok),
        exceptions: used.into_iter().collect(),
    }
}

#[derive(Default)]
struct Objections {
    certain: Vec<String>,
    /// These end when a scan does.
    pending: Vec<String>,
    exceptions: BTreeSet<String>,
}

impl Objections {
    fn add_vulnerabilities(&mut self, gate: &CompiledGate, facts: &Facts<'_>, exceptions: &Exceptions) {
        let (Some(rule), max_age) = (&gate.spec.vulnerabilities, gate.max_database_age) else { return };
        let (mut found, mut unscanned) = (BTreeSet::new(), Vec::new());
        for (scan, findings) in &facts.platforms {
            let on = scan.platform.as_ref().map(|platform| format!(" on {platform:.40}")).unwrap_or_default();
            let Some(findings) = findings else {
                let why = scan.reason.as_ref().filter(|_| !scan.state.is_pending());
                let advice = if scan.state == ScanState::Failed { "; `roadstead scan IMAGE` tries again" } else { "" };
                unscanned.push((
                    why.is_none(),
                    format!(
                        "not scanned{on} ({}{advice})",
                        why.map_or("its scan is under way; try again, or see `roadstead scan`", |why| why)
                    ),
                ));
                continue;
            };
            let digests = [facts.digests.as_slice(), &[scan.digest]].concat();
            let scope = ExceptionScope { repository: facts.repository, digests: &digests, now: facts.now };
            for finding in
                findings.iter().filter(|it| it.severity >= rule.severity && (it.fixed.is_some() || !rule.fixable))
            {
                if let Some(name) = exceptions.of_finding(finding, scope) {
                    self.exceptions.insert(name.to_owned());
                    continue;
                }
                let Finding { advisory, severity, package, version, fixed, .. } = finding;
                let fix = fixed.as_ref().map(|fixed| format!(", fixed in {fixed:.60}")).unwrap_or_default();
                found.insert((
                    std::cmp::Reverse(*severity),
                    format!("{advisory:.60} ({severity}) in {package:.100} {version:.60}{on}{fix}"),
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
            self.certain.push(format!(
                "not scanned (the database of advisories is from {}, more than {age} ago)",
                rfc3339(built)
            ));
        }
        for (is_pending, reason) in unscanned {
            if is_pending { &mut self.pending } else { &mut self.certain }.push(reason);
        }
    }
}

/// A gate and its first reasons. An image chooses the names of its packages and platforms, so the line has no control characters.
pub fn one_line(result: &GateResult) -> String {
    let shown = &result.reasons[..result.reasons.len().min(REASONS_IN_A_LINE)];
    let rest = (result.reasons.len() - shown.len()) as u64 + result.more;
    let rest = if rest == 0 { String::new() } else { format!("; and {rest} more") };
    format!("gate {}: {}{rest}", result.gate, shown.join("; ")).replace(char::is_control, " ")
}

#[cfg(test)]
mod tests;
