//! API operations on groups. A group exists as long as it has members.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::{ApiContext, ApiResult, Handler, check_name};
use roadstead_api::accounts::{self as api, ChangeGroup, Group};
use roadstead_protocol::access::messages::{AccessChange, ListAccounts};

/// Accounts that one query reads.
const GROUP_QUERY_PAGE_SIZE: usize = 1000;

impl Handler for api::ListGroups {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::GroupList> {
        let mut groups: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        let (mut last, mut more) = (None, true);
        while more {
            let page = context.index.query(ListAccounts { last, limit: GROUP_QUERY_PAGE_SIZE }).await?;
            more = page.more;
            last = page.items.last().map(|account| account.name.clone());
            for account in page.items {
                for group in account.groups {
                    groups.entry(group).or_default().insert(account.name.clone());
                }
            }
        }
        Ok(api::GroupList { groups: groups.into_iter().map(|(name, members)| Group { name, members }).collect() })
    }
}

impl Handler for api::ChangeMembers {
    async fn handle(self, context: ApiContext<'_>, ChangeGroup { add, remove }: ChangeGroup) -> ApiResult {
        check_name("group", &self.name)?;
        context.change(AccessChange::ChangeGroup { group: self.name, add, remove }).await.map(drop)
    }
}
