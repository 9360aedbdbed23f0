//! Gathers the facts about an image for its gates: its findings from the inventory, and who has signed it.

use std::sync::Arc;

use bytes::Bytes;

use super::evaluation::{Facts, evaluate};
use super::rules::{CompiledGate, Rules};
use super::{Admission, signatures};
use roadstead_api::gates::GateResult;
use roadstead_index::IndexError;
use roadstead_protocol::command::Command;
use roadstead_protocol::gate::{Evidence, GetEvidence};
use roadstead_protocol::scan::ScanCommand;
use roadstead_protocol::scan::queries::PlatformScan;
use roadstead_types::digest::Digest;
use roadstead_types::finding::Finding;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// An image that is evaluated.
#[derive(Clone, Debug)]
pub struct Subject {
    /// Where it is to be admitted.
    pub repository: RepositoryName,
    pub digest: Digest,
    /// Other repositories that it comes from, with its platforms and its signatures.
    pub sources: Vec<RepositoryName>,
    /// See [`GetEvidence`].
    pub bytes: Option<Bytes>,
    pub signature_tags: Vec<(Tag, Digest)>,
    /// Platforms that the repository lacks are evaluated when they are pulled.
    pub is_pull: bool,
    /// Whether a client waits, so that its scan moves to the front of the queue.
    pub is_awaited: bool,
}

impl Subject {
    pub const fn new(repository: RepositoryName, digest: Digest) -> Self {
        Self {
            repository,
            digest,
            sources: Vec::new(),
            bytes: None,
            signature_tags: Vec::new(),
            is_pull: false,
            is_awaited: true,
        }
    }

    pub(super) fn repositories(&self) -> Vec<RepositoryName> {
        std::iter::once(&self.repository).chain(&self.sources).cloned().collect()
    }
}

impl Admission<'_> {
    pub async fn evidence(self, subject: &Subject, with_signatures: bool) -> Result<Evidence, IndexError> {
        let repositories = subject.repositories();
        let Subject { digest, bytes, signature_tags, .. } = subject.clone();
        self.index.query(GetEvidence { repositories, digest, bytes, signature_tags, with_signatures }).await
    }

    /// Returns the platforms that were evaluated, and what each gate says.
    pub async fn evaluate(
        self,
        rules: &Rules,
        gates: &[&Arc<CompiledGate>],
        subject: &Subject,
    ) -> Result<(Vec<Digest>, Vec<GateResult>), IndexError> {
        if gates.is_empty() {
            return Ok(Default::default());
        }

        let evidence = self.evidence(subject, gates.iter().any(|gate| gate.verifier.is_some())).await?;
        let signed = gates.iter().zip(self.signed(gates, &evidence).await?);

        let Evidence { digests, mut platforms, .. } = evidence;
        platforms.retain(|platform| platform.is_stored || !subject.is_pull);
        let evaluated = platforms.iter().map(|platform| platform.digest).collect();

        let mut facts = Facts {
            repository: &subject.repository,
            digests,
            platforms: Vec::new(),
            database: None,
            now: self.index.time(),
        };
        if gates.iter().any(|gate| gate.spec.vulnerabilities.is_some()) {
            if subject.is_awaited {
                self.prioritize(&platforms).await;
            }
            (facts.database, facts.platforms) = self.with_findings(platforms).await?;
        }

        let counts = |finding: &&Finding| gates.iter().any(|gate| gate.counts(finding));
        let platforms = facts.platforms.iter();
        let found = platforms.map(|(scan, all)| (scan.digest, facts.repository, all.iter().flatten().filter(counts)));
        let exceptions = rules.exceptions.needs(facts.now, found).read(self).await?;
        let results = signed.map(|(gate, signed)| evaluate(gate, &facts, signed, &exceptions));
        let results = gates.iter().zip(results).map(|(gate, result)| signatures::with_remedy(result, gate, subject));
        Ok((evaluated, results.collect()))
    }

    /// Each image moves forward once, so clients cannot fill the log.
    async fn prioritize(self, platforms: &[PlatformScan]) {
        let digests: Vec<_> = platforms.iter().filter(|it| it.can_be_prioritized).map(|it| it.digest).collect();
        if !digests.is_empty()
            && let Err(error) =
                self.index.submit(None, Command::Scan(Box::new(ScanCommand::Prioritize { digests }))).await
        {
            tracing::debug!(%error, "could not move an image to the front of the queue of scans");
        }
    }
}
