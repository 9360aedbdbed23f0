//! Answers the queries about mirrors.

use super::super::query::Query;
use super::definitions::{self, Summary};
use super::{eviction, fills, restrictions, usage};
use crate::db::records::{Records, RecordsError};
use roadstead_protocol::mirror::{
    CacheFillState, DefinedMirror, GetCacheFill, GetMirrors, GetRestriction, ListMirrors, MirrorSet, MirrorStatus,
};
use roadstead_types::digest::Digest;

impl Query for GetMirrors {
    type Answer = Option<MirrorSet>;
    const NAME: &'static str = "get_mirrors";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let revision = Summary::load(records)?.revision;
        (revision > self.known).then(|| Ok(MirrorSet { revision, mirrors: definitions::all(records)? })).transpose()
    }

    fn accepts_stale(&self) -> bool {
        true
    }
}

impl Query for ListMirrors {
    type Answer = Vec<MirrorStatus>;
    const NAME: &'static str = "list_mirrors";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let status = |defined: DefinedMirror| {
            let is_eviction_due = eviction::is_due(records, &defined, self.now)?;
            Ok(MirrorStatus { usage: usage::get(records, &defined.name)?, defined, is_eviction_due })
        };
        definitions::all(records)?.into_iter().map(status).collect()
    }
}

impl Query for GetRestriction {
    type Answer = Option<Digest>;
    const NAME: &'static str = "get_restriction";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        restrictions::get(records, &self.repository)
    }
}

impl Query for GetCacheFill {
    type Answer = CacheFillState;
    const NAME: &'static str = "get_fill";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        fills::state(records, self)
    }
}
