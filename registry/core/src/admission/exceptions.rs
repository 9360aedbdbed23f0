//! Which exception covers a finding, or waives a gate. Pure, but for [`sboms`].

mod lineage;
pub mod sboms;

use std::collections::HashMap;
use std::sync::Arc;

use lineage::Lineage;
use roadstead_api::exceptions::Exception;
use roadstead_signatures::exception::vulnerabilities;
pub use roadstead_signatures::exception::{CompiledException, ExceptionScope};
use roadstead_types::digest::Digest;
use roadstead_types::finding::Finding;

/// Those with a package URL cover nothing until [`Exceptions::needs`] has added the SBOMs. A clone is cheap before that.
#[derive(Clone, Debug, Default)]
pub struct Exceptions {
    table: Arc<Table>,
    /// By the digest of a platform, and the name and the version of a package.
    lineages: HashMap<(Digest, String, String), Arc<Lineage>>,
}

#[derive(Clone, Debug, Default)]
struct Table {
    by_name: HashMap<String, Arc<CompiledException>>,
    /// By each ID in lower case. Those for whole gates have the empty ID.
    by_id: HashMap<String, Vec<Arc<CompiledException>>>,
    has_package_urls: bool,
}

impl Exceptions {
    pub fn add(&mut self, name: String, spec: Exception) -> Result<(), String> {
        let exception = Arc::new(CompiledException::new(name.clone(), spec)?);
        let table = Arc::make_mut(&mut self.table);
        for id in exception.spec.ids().chain(exception.spec.gate.as_ref().map(|_| "")) {
            table.by_id.entry(id.to_lowercase()).or_default().push(Arc::clone(&exception));
        }
        table.has_package_urls |= exception.spec.has_package_url();
        table.by_name.insert(name, exception);
        Ok(())
    }

    pub fn get(&self, name: &str) -> Option<&CompiledException> {
        self.table.by_name.get(name).map(Arc::as_ref)
    }

    /// The name of an exception that covers a finding, alone or with others.
    pub fn of_finding(&self, finding: &Finding, scope: ExceptionScope<'_>) -> Option<&str> {
        self.covering(finding, scope.digests, |exception| exception.applies(scope))
    }

    /// The name of an exception that waives a whole gate.
    pub fn of_gate(&self, gate: &str, scope: ExceptionScope<'_>) -> Option<&str> {
        let mut waivers = self.table.by_id.get("")?.iter();
        let found = waivers.find(|it| it.spec.gate.as_deref().map(str::trim) == Some(gate) && it.applies(scope));
        found.map(|exception| exception.name.as_str())
    }

    /// Like [`Self::of_finding`], among some exceptions. They must cover each vulnerability of the finding in each copy of its package.
    pub fn covering(
        &self,
        finding: &Finding,
        digests: &[Digest],
        counts: impl Fn(&CompiledException) -> bool,
    ) -> Option<&str> {
        let candidates: Vec<_> = self.candidates(finding).filter(|it| counts(it)).collect();
        if candidates.is_empty() {
            return None;
        }
        let mut first = None;
        for cve in vulnerabilities(finding) {
            let about: Vec<_> = candidates.iter().copied().filter(|it| it.is_about(finding, cve)).collect();
            let plain = about.iter().copied().find(|it| !it.spec.has_package_url());
            let exception = plain.or_else(|| self.lineage(finding, digests)?.covered_by(&about))?;
            first.get_or_insert(exception.name.as_str());
        }
        first
    }

    /// Whether an exception is about at least a part of a finding.
    pub fn matches(&self, exception: &CompiledException, finding: &Finding, digests: &[Digest]) -> bool {
        let has_package = || self.lineage(finding, digests).is_some_and(|lineage| lineage.matches(exception));
        exception.may_match(finding) && (!exception.spec.has_package_url() || has_package())
    }

    fn candidates<'e>(&'e self, finding: &Finding) -> impl Iterator<Item = &'e CompiledException> {
        let named = finding.ids().filter_map(|id| self.table.by_id.get(&id.to_lowercase()));
        named.flatten().map(Arc::as_ref).filter(|exception| exception.may_match(finding))
    }

    /// Of the digests of an image, only that of its platform has an SBOM.
    fn lineage(&self, finding: &Finding, digests: &[Digest]) -> Option<&Lineage> {
        digests
            .iter()
            .find_map(|digest| self.lineages.get(&(*digest, finding.package.clone(), finding.version.clone())))
            .map(Arc::as_ref)
    }
}

#[cfg(test)]
mod tests;
