//! Queries about the gates on pulls, and about the images that they have not admitted.
//!
//! A promotion copies an image with its platforms and referrers. The gates on the pulls of its source must have admitted each of them.

use std::collections::BTreeSet;

use crate::features::access::guard;
use crate::features::gates::admissions::{self, is_unadmitted};
use crate::features::gates::exemptions;
use crate::features::{mirrors, relatives};
use crate::queries::query::Query;
use crate::records::gates::{self, ActiveGate};
use crate::records::manifests;
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::messages::AuthorizedAnswer;
use roadstead_protocol::gate::{GateMode, GetPullGuard, IsExempt, ListUnadmitted, PullGuard};
use roadstead_types::digest::Digest;
use roadstead_types::image_document::ImageDocument;

impl Query for ListUnadmitted {
    type Answer = Vec<Digest>;
    const NAME: &'static str = "list_unadmitted";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let name = &self.repository;
        let mut found = Vec::new();
        let mut left = vec![self.digest];
        let mut seen = BTreeSet::new();
        // The entry refuses an image with more parts.
        while let Some(next) = left.pop().filter(|_| seen.len() < relatives::MAX_MOUNT_CHANGES) {
            let Some(manifest) = manifests::get(records, name, &next)?.filter(|_| seen.insert(next)) else { continue };

            let tag = self.tag.as_ref().filter(|_| next == self.digest);
            let is_unadmitted_by =
                |tag| is_unadmitted(records, (name, &next), &manifest, tag).map(|it| it != Some(false));
            if is_unadmitted_by(None)? || (tag.is_some() && is_unadmitted_by(tag)?) {
                found.push(next);
            }

            left.extend(relatives::parts(records, name, &next, &manifest)?);
        }

        Ok(found)
    }
}

impl Query for GetPullGuard {
    type Answer = AuthorizedAnswer<PullGuard>;
    const NAME: &'static str = "get_pull_guard";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let name = &self.repository;
        let caller = match guard::resolve_caller(records, &self.caller)? {
            Ok(caller) => caller,
            Err(denial) => return Ok(Err(denial)),
        };

        // A client must get an image to sign it. No client pushes to a mirror, whatever its permissions are.
        let may_push = mirrors::definitions::push_refusal(records, name)?.is_none()
            && caller.could_push(records, &self.caller, name)?;
        let all = gates::active(records)?.unwrap_or_default();
        let guards_tag = |gate: &&ActiveGate| {
            gate.scope.mode == GateMode::Enforce && self.tag.as_ref().is_some_and(|tag| gate.scope.guards(name, tag))
        };

        Ok(Ok(PullGuard {
            guards_pull: !may_push && !caller.pulls_everything() && !admissions::pull_gates(records, name)?.is_empty(),
            can_be_reader: caller.repository_admins().next().is_none(),
            tag_gate: all.iter().find(guards_tag).map(|gate| gate.name.clone()),
        }))
    }
}

impl Query for IsExempt {
    type Answer = bool;
    const NAME: &'static str = "is_exempt";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let manifest = match &self.bytes {
            Some(bytes) => ImageDocument::read(bytes),
            None => manifests::document(records, &self.digest)?,
        };
        exemptions::is_exempt(records, &self.repositories, (&self.digest, &manifest), self.tag.as_ref())
    }
}
