//! How the index answers queries: each from one consistent view of the state, by [`Query::answer`], a pure function.
//! `Index::query` decides whether that view must be brought up to date first.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::queries::any_query::{AnyAnswer, AnyQuery, ManifestCache, Needs};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::messages::AuthorizedQuery;
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::rpc::messages::{decode, encode};
use roadstead_types::repository_name::RepositoryName;

/// Implemented by the list in `catalog.rs`, so that each query is also answered in a cluster.
#[diagnostic::on_unimplemented(message = "add `{Self}` to the list in registry/state/src/queries/catalog.rs")]
pub trait Listed {
    /// Not generic, so the code of each query is compiled in this crate alone.
    fn erase(self) -> Box<dyn AnyQuery>;
}

/// Like [`Listed`], for the form of a query on behalf of a caller.
#[diagnostic::on_unimplemented(
    message = "add `{Self}` to `of_one_repository` in registry/state/src/queries/catalog.rs"
)]
pub trait ListedForCallers: Sized {
    fn erase_authorized(query: AuthorizedQuery<Self>) -> Box<dyn AnyQuery>;
}

/// A read with a typed answer.
pub trait Query: Listed + Serialize + DeserializeOwned + Send + Sync + 'static {
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Its name on the wire, which never changes.
    const NAME: &'static str;

    /// Whether the query may visit many records. If it does, it leaves the threads that serve connections: see
    /// [`crate::queries::small_view`].
    ///
    /// This is only the default of [`Self::is_scan`], which callers must use.
    const IS_SCAN: bool = false;

    /// Whether a scan is hardly ever small, so that an attempt on the thread of the request would be wasted.
    const IS_LONG: bool = false;

    /// Answers from the state in `records`.
    ///
    /// # Errors
    /// Only when the records cannot be read. A missing item is an answer, not an error.
    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError>;

    /// Whether an answer to this query can be final, see [`Self::is_final`]. If not, the query waits for the read
    /// barrier at once.
    fn can_be_final(&self) -> bool {
        false
    }

    /// Whether the caller skips work when the item exists, such as a push that skips an upload. Then a final answer from a possibly stale
    /// state is used only without a quorum.
    fn prefers_fresh(&self) -> bool {
        false
    }

    /// [`Self::IS_SCAN`], unless it depends on the arguments. Callers ask this method.
    fn is_scan(&self) -> bool {
        Self::IS_SCAN
    }

    /// Whether `answer` is final, so that it is valid even if the state it was read from is stale. This is true only for existing content
    /// that is addressed by digest, because it never changes.
    fn is_final(&self, _answer: &Self::Answer) -> bool {
        false
    }

    /// Whether the query is answered from the local state, however stale that is. Such an answer is marked as possibly
    /// stale.
    fn accepts_stale(&self) -> bool {
        false
    }

    /// Called before the query is sent to another process. Omits content that is cached here from the answer, and returns it.
    fn omit_cached(&mut self, _cache: &dyn ManifestCache) -> Option<Bytes> {
        None
    }

    /// Called after another process has answered. Adds the omitted content to the answer, and caches the content that it has.
    fn restore_cached(&self, _answer: &mut Self::Answer, _omitted: Option<Bytes>, _cache: &dyn ManifestCache) {}
}

/// A query of one repository, which needs a permission on it.
pub trait RepositoryQuery: Query + ListedForCallers {
    /// The name of the authorized form in the protocol between processes. Never changes.
    const AUTHORIZED_NAME: &'static str;

    fn required_permission(&self) -> (Verb, &RepositoryName);
}

impl<Q: Query> AnyQuery for Q {
    fn name(&self) -> &'static str {
        Q::NAME
    }

    fn answer_any(&self, records: &dyn Records) -> Result<AnyAnswer, RecordsError> {
        Ok(Box::new(self.answer(records)?))
    }

    fn needs(&self) -> Needs {
        Needs {
            can_be_final: self.can_be_final(),
            prefers_fresh: self.prefers_fresh(),
            is_scan: self.is_scan(),
            is_long: Q::IS_LONG,
            accepts_stale: self.accepts_stale(),
        }
    }

    fn is_any_final(&self, answer: &AnyAnswer) -> bool {
        answer.downcast_ref().is_some_and(|answer| self.is_final(answer))
    }

    fn encode(&mut self, cache: &dyn ManifestCache) -> Result<(Bytes, Option<Bytes>), String> {
        let omitted = self.omit_cached(cache);
        Ok((encode(self)?, omitted))
    }

    fn decode_answer(
        &self,
        answer: &[u8],
        omitted: Option<Bytes>,
        cache: &dyn ManifestCache,
    ) -> Result<AnyAnswer, String> {
        let mut answer = decode(answer)?;
        self.restore_cached(&mut answer, omitted, cache);
        Ok(Box::new(answer))
    }
}

/// Gives an answer its type again.
#[allow(clippy::expect_used, reason = "a query makes only answers of its own type")]
pub fn typed<Q: Query>(answer: AnyAnswer) -> Q::Answer {
    *answer.downcast().expect("the answer is that of another query")
}
