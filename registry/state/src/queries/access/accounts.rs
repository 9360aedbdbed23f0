//! Queries of accounts, tokens, policies, quotas, issuers and keys.

use crate::features;
use crate::features::access::managed_by;
use crate::queries::query::Query;
use crate::records::access::accounts::{self, Account};
use crate::records::access::tokens::{self, Token};
use crate::records::access::{authors, counters, issuers, keys, people, policies};
use crate::records::{listing, quotas, settings};
use crate::tables::{Records, RecordsError, Table, decode, load, scan_named};
use roadstead_protocol::access::managed_by::{GetManagedBy, ListManagedBy, ManagedBy};
use roadstead_protocol::access::messages::{
    AccountKind, AccountView, Credentials, FindPolicies, FirstAdministratorStatus, GetAccount, GetCredentials,
    GetFirstAdministratorStatus, GetToken, IssuerView, ListAccounts, ListIssuers, ListKeys, ListPolicies, ListQuotas,
    ListTokens, QuotaView, SigningKey, TokenCredentials, TokenView, has_own_record,
};
use roadstead_protocol::access::policy::Policy;
use roadstead_protocol::query::Page;

fn view(name: &str, account: Account) -> AccountView {
    AccountView {
        name: name.to_owned(),
        kind: account.kind,
        description: account.description,
        created: account.created,
        is_disabled: account.is_disabled,
        is_administrator: account.is_administrator,
        expires: account.expires,
        groups: (*account.groups).clone(),
        grants: account.grants,
        has_password: account.password.is_some(),
        is_scanner: account.is_scanner,
        is_second_site: account.is_second_site,
    }
}

fn token_view(id: String, token: Token, author: Option<String>) -> TokenView {
    TokenView {
        author,
        id,
        account: token.account,
        description: token.description,
        created: token.created,
        expires: token.expires,
        last_used: token.last_used,
        limits: token.limits,
    }
}

impl Query for GetCredentials {
    type Answer = Option<Credentials>;
    const NAME: &'static str = "get_credentials";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(accounts::get(records, &self.account)?.map(|account| Credentials {
            kind: account.kind,
            is_disabled: account.is_disabled,
            ends: account.expires,
            password: account.password,
        }))
    }
}

impl Query for GetToken {
    type Answer = Option<TokenCredentials>;
    const NAME: &'static str = "get_token";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let Some(token) = tokens::get(records, &self.id)? else { return Ok(None) };
        let owner = if has_own_record(&token.account) {
            people::get(records, &token.account)?.map(|person| (AccountKind::User, false, Some(person.ends())))
        } else {
            accounts::get(records, &token.account)?.map(|account| (account.kind, account.is_disabled, account.expires))
        };

        Ok(owner.map(|(kind, is_disabled, owner_ends)| TokenCredentials {
            kind,
            is_disabled,
            ends: token.expires.into_iter().chain(owner_ends).min(),
            account: token.account,
            hash: token.hash,
            limits: token.limits,
            last_used: token.last_used,
            made_by: token.made_by,
        }))
    }
}

impl Query for ListKeys {
    type Answer = Vec<SigningKey>;
    const NAME: &'static str = "list_keys";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        keys::all(records)
    }
}

impl Query for GetAccount {
    type Answer = Option<AccountView>;
    const NAME: &'static str = "get_account";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        Ok(accounts::get(records, &self.name)?.map(|account| view(&self.name, account)))
    }
}

impl Query for ListAccounts {
    type Answer = Page<AccountView>;
    const NAME: &'static str = "list_accounts";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let last = self.last.as_ref().map(String::as_bytes);
        listing::list_page(records, Table::Accounts, &[], last, self.limit, |key, value| {
            Ok(view(&String::from_utf8_lossy(key), decode(Table::Accounts, value)?))
        })
    }
}

impl Query for ListTokens {
    type Answer = Option<Vec<TokenView>>;
    const NAME: &'static str = "list_tokens";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let ids = if has_own_record(&self.account) {
            people::get(records, &self.account)?.map(|person| person.tokens)
        } else {
            accounts::get(records, &self.account)?.map(|account| account.tokens)
        };
        let Some(ids) = ids else { return Ok(None) };

        let mut found = Vec::new();
        for id in ids {
            if let Some(token) = tokens::get(records, &id)? {
                let author = token.repository_admins.first().map(|id| authors::get(records, *id)).transpose()?;
                found.push(token_view(id, token, author.map(|author| author.subject.clone())));
            }
        }
        Ok(Some(found))
    }
}

impl Query for ListPolicies {
    type Answer = Vec<(String, Policy)>;
    const NAME: &'static str = "list_policies";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        policies::all(records)
    }
}

impl Query for FindPolicies {
    type Answer = Vec<(String, Policy)>;
    const NAME: &'static str = "find_policies";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let rules = policies::in_force(records)?.rules;
        let names = match self {
            Self::Named(name) => [name.as_str()].into(),
            Self::WriteOnceIn(repository) => rules.write_once_policies(repository.as_str()),
        };

        let mut found = Vec::new();
        for name in names {
            found.extend(policies::get(records, name)?.map(|policy| (name.to_owned(), policy)));
        }
        Ok(found)
    }
}

impl Query for ListQuotas {
    type Answer = Vec<QuotaView>;
    const NAME: &'static str = "list_quotas";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let wanted = match &self.name {
            Some(name) => {
                Vec::from_iter(load(records, Table::Quotas, name.as_bytes())?.map(|record| (name.clone(), record)))
            }
            None => quotas::all(records)?,
        };

        let mut found = Vec::new();
        let mut of_teams = None;
        for (name, record) in wanted {
            let mut shares = quotas::usage(records, record.id, self.shares)?;
            if record.quota.repositories.has_wildcard() {
                let of_teams = match &of_teams {
                    Some(known) => known,
                    None => of_teams.insert(quotas::of_teams(records)?),
                };
                shares.retain(|(share, _)| !of_teams.iter().any(|(_, team)| team.replaces(&record, share)));
            }

            found.push(QuotaView {
                name,
                further: record.team.iter().skip(1).cloned().collect(),
                quota: record.quota,
                is_counted: record.phase == quotas::Phase::Done,
                shares: shares.into_iter().map(|(share, usage)| (share, usage.bytes, usage.tags)).collect(),
            });
        }
        Ok(found)
    }
}

impl Query for ListIssuers {
    type Answer = Vec<IssuerView>;
    const NAME: &'static str = "list_issuers";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let all = issuers::all(records)?.into_iter();
        Ok(all.map(|(name, record)| IssuerView { name, version: record.version, issuer: record.issuer }).collect())
    }
}

impl Query for GetFirstAdministratorStatus {
    type Answer = FirstAdministratorStatus;
    const NAME: &'static str = "get_first";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let access = counters::load(records)?;
        Ok(FirstAdministratorStatus {
            administrators: access.administrators,
            offered_until: access.first.map(|(_, until)| until),
            had_temporary: features::access::accounts::had_temporary_administrator(records, settings::level(records)?)?,
        })
    }

    /// Without a quorum, the last known answer is given, so that pulls by digest go on in a registry that is open by default.
    fn can_be_final(&self) -> bool {
        true
    }

    fn prefers_fresh(&self) -> bool {
        true
    }

    fn is_final(&self, _answer: &Self::Answer) -> bool {
        true
    }
}

impl Query for GetManagedBy {
    type Answer = Option<ManagedBy>;
    const NAME: &'static str = "get_managed_by";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        managed_by::get(records, &self.kind, &self.name)
    }
}

impl Query for ListManagedBy {
    type Answer = Vec<(String, ManagedBy)>;
    const NAME: &'static str = "list_managed_by";

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        scan_named(records, Table::ManagedBy, &managed_by::key(&self.kind, ""), usize::MAX)
    }
}
