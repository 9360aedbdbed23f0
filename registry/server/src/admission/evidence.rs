//! Gathers the facts about an image for its gates: its findings from the inventory, and its signatures, which are verified here.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::evaluation::{Facts, Signed, evaluate};
use super::inventory::read_segments;
use super::rules::{CompiledGate, Rules};
use super::{Admission, metrics, unavailable};
use roadstead_api::gates::{GateResult, Signers};
use roadstead_index::IndexError;
use roadstead_protocol::command::Command;
use roadstead_protocol::gate::{Evidence, GetEvidence, StoredSignature};
use roadstead_protocol::scan::ScanCommand;
use roadstead_protocol::scan::queries::PlatformScan;
use roadstead_signatures::{Rejection, Signature, Verified};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Tag;
use roadstead_types::repository_name::RepositoryName;

/// How long the store may take for a signature.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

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
}

impl Admission<'_> {
    async fn evidence(self, subject: &Subject, with_signatures: bool) -> Result<Evidence, IndexError> {
        let Subject { repository, digest, sources, bytes, signature_tags, .. } = subject.clone();
        let repositories = [vec![repository], sources].concat();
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
        let Evidence { digests, mut platforms, signatures } =
            self.evidence(subject, gates.iter().any(|gate| gate.verifier.is_some())).await?;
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
        let mut results = Vec::new();
        for gate in gates {
            let signed = if gate.verifier.is_some() { Some(self.signed(gate, &signatures).await?) } else { None };
            results.push(evaluate(gate, &facts, signed, &rules.exceptions));
        }
        Ok((evaluated, results))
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

    /// Verifies signatures until one is by a signer of the gate.
    async fn signed(self, gate: &Arc<CompiledGate>, signatures: &[StoredSignature]) -> Result<Signed, IndexError> {
        let (mut rejection, mut is_unreadable) = (None, false);
        for StoredSignature { subject, content, signature } in signatures.iter().cloned() {
            let content = match tokio::time::timeout(READ_TIMEOUT, read_segments(self.store, content)).await {
                Ok(Ok(content)) => content,
                Ok(Err(error)) if error.damaged().is_some() => {
                    is_unreadable = true;
                    continue;
                }
                _ => return Err(unavailable("could not read a signature from the store; try again")),
            };
            let verifying = Arc::clone(gate);
            let verify = move || {
                let signature = match &signature {
                    Some(signature) => Signature::SimpleSigning { payload: &content, signature },
                    None => Signature::Bundle(&content),
                };
                verifying
                    .verifier
                    .as_ref()
                    .map_or(Err(Rejection::UnknownSigner), |verifier| verifier.verify(&subject, &signature))
            };
            let result = tokio::task::spawn_blocking(verify).await.map_err(unavailable)?;
            metrics::count_signature(result.is_ok());
            match result {
                Ok(verified) => return Ok(Ok(signer_name(gate, verified))),
                // Any other reason tells more.
                Err(other) if matches!(rejection, None | Some(Rejection::UnknownSigner)) => rejection = Some(other),
                Err(_) => {}
            }
        }
        Ok(Err(match rejection {
            _ if is_unreadable => "not signed (a signature is damaged in the store; sign it again)".to_owned(),
            Some(rejection) => format!("not signed by a named signer ({rejection})"),
            None => "not signed".to_owned(),
        }))
    }

    /// The signers of all gates who have signed an image.
    pub async fn signers(self, subject: &Subject) -> Result<Signers, IndexError> {
        let (signatures, mut verified) = (self.evidence(subject, true).await?.signatures, Vec::new());
        for gate in Rules::current(self.index).await?.gates.iter().filter(|gate| gate.verifier.is_some()) {
            verified.extend(self.signed(gate, &signatures).await?);
        }
        verified.sort();
        verified.dedup();
        Ok(Signers { verified, signatures: signatures.len() as u64 })
    }
}

fn signer_name(gate: &CompiledGate, Verified { signer, identity }: Verified) -> String {
    match (gate.spec.signed_by.get(signer).and_then(|signer| signer.name.clone()), identity) {
        (Some(name), Some(identity)) => format!("{name} ({identity})"),
        (Some(name), None) | (None, Some(name)) => name,
        (None, None) => format!("key {} of gate {}", signer + 1, gate.name),
    }
}
