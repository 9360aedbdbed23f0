//! A query without its type. The ways to the local state and to other nodes take this form, so they are compiled once for all queries.

use std::any::Any;

use bytes::Bytes;

use crate::tables::{Records, RecordsError};
use roadstead_types::digest::Digest;
use roadstead_types::reference::Reference;
use roadstead_types::repository_name::RepositoryName;

/// The `Answer` of the query that it comes from.
pub type AnyAnswer = Box<dyn Any + Send>;

/// The methods of [`Query`](crate::queries::query::Query), and its encoding.
pub trait AnyQuery: Send + Sync {
    fn name(&self) -> &'static str;
    fn answer_any(&self, records: &dyn Records) -> Result<AnyAnswer, RecordsError>;
    fn needs(&self) -> Needs;
    fn is_any_final(&self, answer: &AnyAnswer) -> bool;
    /// Encodes the query for another node. Also returns the cached content, which that node omits from its answer.
    fn encode(&mut self, cache: &dyn ManifestCache) -> Result<(Bytes, Option<Bytes>), String>;
    fn decode_answer(
        &self,
        answer: &[u8],
        omitted: Option<Bytes>,
        cache: &dyn ManifestCache,
    ) -> Result<AnyAnswer, String>;
}

/// What a query says about the state that may answer it. Each field is an item of [`Query`](crate::queries::query::Query).
#[derive(Clone, Copy, Debug)]
pub struct Needs {
    pub can_be_final: bool,
    pub prefers_fresh: bool,
    pub is_scan: bool,
    pub is_long: bool,
    pub accepts_stale: bool,
}

/// A cache for the bytes of manifests, in processes without an index node. The bytes never change. Whether a repository has a manifest is
/// never cached.
pub trait ManifestCache {
    /// The manifest to which this reference pointed at the last request.
    fn last_digest(&self, repository: &RepositoryName, reference: &Reference) -> Option<Digest>;
    fn get(&self, digest: &Digest) -> Option<Bytes>;
    fn insert(&self, repository: &RepositoryName, reference: &Reference, digest: Digest, bytes: Bytes);
}
