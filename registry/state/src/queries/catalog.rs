//! The list of all queries, by which a node finds the type of one that it receives. A query that is missing here does not compile.

use bytes::Bytes;

use crate::queries::any_query::{AnyAnswer, AnyQuery};
use crate::queries::query::{Listed, ListedForCallers, Query, RepositoryQuery};
use roadstead_protocol::access::messages::{self, AuthorizedQuery};
use roadstead_protocol::access::{delegation, denial, directory, managed_by, team};
use roadstead_protocol::rpc::messages::{EncodedQuery, Fault};
use roadstead_protocol::rpc::server::{decode_call, encode_answer};
use roadstead_protocol::scan::queries as scan;
use roadstead_protocol::{
    browse, changes, delivery, delta, followed, gate, image_list, mirror, notes, preload, query, replication, resource,
    retention, space, statistics, uses, webhook, worker,
};

macro_rules! queries {
    (of_one_repository: [$($authorized:ty,)*] others: [$($other:ty,)*]) => {
        $(listed!($authorized);)*
        $(listed!($other);)*
        $(impl ListedForCallers for $authorized {
            #[inline(never)]
            fn erase_authorized(query: AuthorizedQuery<Self>) -> Box<dyn AnyQuery> {
                Box::new(query)
            }
        })*

        /// Decodes a query that another process has sent.
        pub fn receive(EncodedQuery { name, query, .. }: &EncodedQuery) -> Result<Received, Fault> {
            match name.as_str() {
                $(<$authorized>::NAME => receive_as::<$authorized>(query),)*
                $(<AuthorizedQuery<$authorized>>::NAME => receive_as::<AuthorizedQuery<$authorized>>(query),)*
                $(<$other>::NAME => receive_as::<$other>(query),)*
                _ => Err(Fault::NoSuchCall),
            }
        }
    };
}

macro_rules! listed {
    ($query:ty) => {
        impl Listed for $query {
            #[inline(never)]
            fn erase(self) -> Box<dyn AnyQuery> {
                Box::new(self)
            }
        }
    };
}

impl<Q: RepositoryQuery> Listed for AuthorizedQuery<Q> {
    fn erase(self) -> Box<dyn AnyQuery> {
        Q::erase_authorized(self)
    }
}

/// A query, and the function that encodes its answer.
pub type Received = (Box<dyn AnyQuery>, fn(AnyAnswer) -> Result<Bytes, Fault>);

fn receive_as<Q: Query>(query: &Bytes) -> Result<Received, Fault> {
    Ok((decode_call::<Q>(query)?.erase(), |answer| encode_answer(&crate::queries::query::typed::<Q>(answer))))
}

queries! {
    of_one_repository: [
        browse::GetImage,
        browse::ListTagDetails,
        changes::ListDeleted,
        changes::ListTagsAt,
        image_list::ListImages,
        image_list::PlanDeletion,
        notes::GetNotes,
        preload::ListPreloads,
        query::FindParts,
        query::GetBlob,
        query::GetManifest,
        query::GetUpload,
        query::ListReferrers,
        query::ListTags,
        query::TagHistory,
        replication::GetCopies,
        replication::GetExpiry,
        scan::GetScans,
        space::FindUnused,
        space::ListUnreferenced,
        statistics::ListTagPulls,
        uses::GetImageUsage,
    ]
    others: [
        delta::FindBases,
        browse::ListRepositoryDetails,
        browse::SearchImages,
        changes::CheckUndo,
        changes::GetEventRange,
        changes::GetLatestEvent,
        changes::LacksAttachments,
        changes::ListAttachedTags,
        changes::ListEvents,
        delegation::CheckDelegation,
        delegation::GetAuthors,
        delegation::GetStandings,
        delegation::ListAuthored,
        delegation::ListAuthorless,
        delegation::WebhookReaches,
        delivery::ListAttempts,
        delivery::ListFailures,
        denial::ExplainDenial,
        directory::FindDeniedAlias,
        directory::GetDecidingGroups,
        followed::GetDefinitions,
        followed::GetDefinitionsRevision,
        followed::ListFollowed,
        followed::ListLacks,
        gate::GetEvidence,
        gate::GetPullGuard,
        gate::IsExempt,
        gate::ListUnadmitted,
        managed_by::GetManagedBy,
        managed_by::ListManagedBy,
        messages::Allowed,
        messages::Authorize,
        messages::Explain,
        messages::GetAccount,
        messages::GetCredentials,
        messages::GetFirstAdministratorStatus,
        messages::GetLogin,
        messages::GetRepositoryAdmin,
        messages::GetSession,
        messages::GetToken,
        messages::ListAccounts,
        messages::ListAudit,
        messages::ListIssuers,
        messages::ListKeys,
        messages::ListLatestAudit,
        messages::ListExternalUsers,
        messages::FindPolicies,
        messages::ListPolicies,
        messages::ListQuotas,
        messages::ListSessions,
        messages::ListTokens,
        messages::ReadableSources,
        messages::VisibleRepositories,
        mirror::GetCacheFill,
        mirror::GetMirrors,
        mirror::GetRestriction,
        mirror::ListMirrors,
        mirror::ListUnconfirmedTags,
        query::BlobRepositories,
        query::DueObjects,
        query::GetStatus,
        query::GetStoredBlob,
        query::KnownObjects,
        query::ListBackups,
        query::ListBlobs,
        query::ListRepositories,
        replication::ListDifferences,
        replication::ListInventory,
        replication::ListInventoryChanges,
        replication::ListMisses,
        replication::ListReplications,
        replication::ListServed,
        replication::ListSpared,
        replication::CheckRoom,
        replication::IsWithheld,
        replication::FindDeleted,
        replication::ListCopiedReferrers,
        replication::ListRevoked,
        replication::ListEmptied,
        replication::TryImport,
        replication::IsStoredElsewhere,
        replication::ListUncopiedTags,
        replication::ListUploads,
        resource::GetStored,
        resource::GetStoredRevision,
        resource::ListStored,
        retention::ListRetentions,
        retention::ReplayRetention,
        retention::ReplayRetentionPart,
        retention::RetentionScan,
        scan::GetSbom,
        scan::GetScanStatus,
        scan::ListRunning,
        scan::ListSboms,
        scan::ListUnscanned,
        scan::LocateImages,
        scan::NextScans,
        space::ClassifyObjects,
        space::ListBlobHolders,
        space::SuggestDeletions,
        statistics::GetFreed,
        statistics::GetSpace,
        statistics::GetStatistics,
        statistics::PlanPermanentDeletion,
        team::ListLeftByTeams,
        team::ListStoppedInTeams,
        team::ListTeams,
        uses::ListClusters,
        uses::ListUsedImages,
        webhook::ListWebhooks,
        worker::GetCacheTraffic,
        worker::GetLatestEvents,
        worker::GetRevisions,
    ]
}
