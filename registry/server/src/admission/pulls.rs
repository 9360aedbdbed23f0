//! Gates on pulls: the first pull of an image is evaluated, and so is a promotion that takes it elsewhere.

use bytes::Bytes;

use super::rules::Rules;
use super::{Admission, MAX_ROUNDS, Subject, mounts, unavailable};
use roadstead_index::IndexError;
use roadstead_protocol::access::messages::AuthorizedQuery;
use roadstead_protocol::changes::MountManifest;
use roadstead_protocol::command::{Command, Refusal};
use roadstead_protocol::gate::{GateCommand, GetPullGuard, PullGuard};
use roadstead_protocol::query::GetManifest;
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

impl Admission<'_> {
    /// Evaluates the first pull of an image, and admits it. `bytes` are its manifest, which a mirror may not have stored. Returns a warning.
    pub async fn pull(
        self,
        who: Option<&str>,
        guard: &PullGuard,
        (repository, digest): (&RepositoryName, Digest),
        bytes: Option<Bytes>,
    ) -> Result<Option<String>, IndexError> {
        let subject = Subject { bytes, is_pull: true, ..Subject::new(repository.clone(), digest) };
        let reader = who.filter(|_| guard.can_be_reader);
        for _ in 0..MAX_ROUNDS {
            let rules = Rules::current(self.index).await?;
            let gates: Vec<_> =
                rules.active().filter(|gate| gate.scope.pulls && gate.scope.covers(repository)).collect();
            if gates.iter().all(|gate| gate.spec.readers.iter().any(|named| Some(named.as_str()) == reader)) {
                return Ok(None);
            }
            let (platforms, warning) = self.decide(who, (&rules, gates), &subject, None).await?;
            let admit = GateCommand::AdmitPull {
                repository: repository.clone(),
                digests: [vec![digest], platforms].concat(),
                revision: rules.revision,
                warning: warning.clone(),
            };
            match self.index.submit(who, Command::Gate(Box::new(admit))).await {
                Err(IndexError::Refused { refusal: Refusal::Outdated, .. }) => {}
                // On a full disk, each pull is evaluated.
                Ok(_) | Err(IndexError::Full { .. }) => {
                    return Ok(warning.map(|reason| format!("this image would be refused by {reason}")));
                }
                Err(error) => return Err(error),
            }
        }
        Err(unavailable("the gates keep changing; try again"))
    }

    /// Fails if the caller of a command would be refused the pull of an image that it mounts. The entry reports all other problems.
    pub(super) async fn pull_sources(self, who: Option<&str>, command: &Command) -> Result<(), IndexError> {
        let Command::OnBehalf(on_behalf) = command else { return Ok(()) };
        let rules = match Rules::current(self.index).await {
            // An index of an older version has no gates.
            Err(IndexError::Unsupported { .. }) => return Ok(()),
            rules => rules?,
        };
        let is_guarded =
            |mount: &&MountManifest| rules.active().any(|gate| gate.scope.pulls && gate.scope.covers(&mount.from));
        for MountManifest { from, digest, .. } in mounts(command).iter().filter(is_guarded) {
            let (caller, repository, reference) = (on_behalf.caller.clone(), from.clone(), Reference::Digest(*digest));
            let guard = GetPullGuard { caller: caller.clone(), repository: from.clone(), tag: None };
            let query = GetManifest { repository, reference, bytes: true, cached_digest: None, allow_stale: false };
            let manifest = self.index.query(AuthorizedQuery { caller, is_strict: true, query }).await?;
            if manifest.is_ok_and(|found| found.into_option().is_some_and(|manifest| manifest.is_unadmitted))
                && let Ok(guard @ PullGuard { guards_pull: true, .. }) = self.index.query(guard).await?
            {
                self.pull(who, &guard, (from, *digest), None).await?;
            }
        }
        Ok(())
    }
}
