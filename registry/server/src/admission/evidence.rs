//! Gathers the facts about an image for its gates: its findings from the inventory, and its signatures, which are verified here.

use std::collections::BTreeSet;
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
use roadstead_signatures::{Rejection, Signature, Verified, Verifier};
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
    pub async fn evidence(self, subject: &Subject, with_signatures: bool) -> Result<Evidence, IndexError> {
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
        let signed = gates.iter().zip(self.signed(gates, &signatures).await?);
        let results = signed.map(|(gate, signed)| evaluate(gate, &facts, signed, &rules.exceptions)).collect();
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

    /// Reads each signature once, until each gate has one by a signer of its own. `None` for a gate without signers.
    async fn signed(
        self,
        gates: &[&Arc<CompiledGate>],
        signatures: &[StoredSignature],
    ) -> Result<Vec<Option<Signed>>, IndexError> {
        let mut attempts: Vec<_> = gates.iter().map(|gate| Attempt { gate: Arc::clone(gate), best: None }).collect();
        let mut is_unreadable = false;
        for StoredSignature { subject, content, signature } in signatures.iter().cloned() {
            if attempts.iter().all(|attempt| attempt.verifier().is_none()) {
                break;
            }
            let content = match tokio::time::timeout(READ_TIMEOUT, read_segments(self.store, content)).await {
                Ok(Ok(content)) => content,
                Ok(Err(error)) if error.damaged().is_some() => {
                    is_unreadable = true;
                    continue;
                }
                _ => return Err(unavailable("could not read a signature from the store; try again")),
            };
            let verify = move || {
                let signature = match &signature {
                    Some(signature) => Signature::SimpleSigning { payload: &content, signature },
                    None => Signature::Bundle(&content),
                };
                for attempt in &mut attempts {
                    attempt.verify(&subject, &signature);
                }
                attempts
            };
            attempts = tokio::task::spawn_blocking(verify).await.map_err(unavailable)?;
        }
        Ok(attempts.into_iter().map(|attempt| attempt.finish(is_unreadable)).collect())
    }

    /// The signers of all gates who have signed an image.
    pub async fn signers(self, subject: &Subject) -> Result<Signers, IndexError> {
        let (signatures, rules) = (self.evidence(subject, true).await?.signatures, Rules::current(self.index).await?);
        let gates: Vec<_> = rules.gates.iter().collect();
        let results: Vec<_> = gates.iter().zip(self.signed(&gates, &signatures).await?).collect();
        let unsatisfied = results.iter().filter(|(_, signed)| matches!(signed, Some(Err(_))));
        let absent: Vec<_> = unsatisfied.flat_map(|(gate, _)| &gate.spec.signed_by).flat_map(|it| &it.name).collect();
        let mut verified = BTreeSet::new();
        for (gate, signed) in &results {
            let Some(Ok(name)) = signed else { continue };
            // Two gates can have the same name for different keys.
            let is_ambiguous = absent.iter().any(|other| name == *other || name.starts_with(&format!("{other} (")));
            verified.insert(if is_ambiguous { format!("{name} of gate {}", gate.name) } else { name.clone() });
        }
        Ok(Signers { verified: verified.into_iter().collect(), signatures: signatures.len() as u64 })
    }
}

/// The search for a signature that satisfies a gate.
struct Attempt {
    gate: Arc<CompiledGate>,
    best: Option<Result<Verified, Rejection>>,
}

impl Attempt {
    /// `None` if the gate needs no further signature.
    fn verifier(&self) -> Option<&Verifier> {
        self.gate.verifier.as_ref().filter(|_| !matches!(self.best, Some(Ok(_))))
    }

    fn verify(&mut self, subject: &Digest, signature: &Signature<'_>) {
        let Some(result) = self.verifier().map(|verifier| verifier.verify(subject, signature)) else { return };
        metrics::count_signature(result.is_ok());
        // Any other reason tells more.
        if result.is_ok() || matches!(self.best, None | Some(Err(Rejection::UnknownSigner))) {
            self.best = Some(result);
        }
    }

    fn finish(self, is_unreadable: bool) -> Option<Signed> {
        self.gate.verifier.as_ref()?;
        Some(match self.best {
            Some(Ok(verified)) => Ok(signer_name(&self.gate, verified)),
            _ if is_unreadable => Err("not signed (a signature is damaged in the store; sign it again)".to_owned()),
            Some(Err(rejection)) => Err(format!("not signed by a named signer ({rejection})")),
            None => Err("not signed".to_owned()),
        })
    }
}

fn signer_name(gate: &CompiledGate, Verified { signer, identity }: Verified) -> String {
    match (gate.spec.signed_by.get(signer).and_then(|signer| signer.name.clone()), identity) {
        (Some(name), Some(identity)) => format!("{name} ({identity})"),
        (Some(name), None) | (None, Some(name)) => name,
        (None, None) => format!("key {} of gate {}", signer + 1, gate.name),
    }
}
