//! API operations on groups. A group exists as long as it has members.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::{AccountPages, ApiContext, ApiResult, Handler, check_name};
use roadstead_api::accounts::{self as api, ChangeGroup, Group};
use roadstead_protocol::access::messages::AccessChange;

impl Handler for api::ListGroups {
    async fn handle(self, context: ApiContext<'_>, (): ()) -> ApiResult<api::GroupList> {
        let mut groups: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        let mut pages = AccountPages::default();
        while let Some(accounts) = pages.next(context.index).await? {
            for account in accounts {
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
