//! The query that tells a process whose transfers must end, and whose share an account uses.

use crate::queries::query::Query;
use crate::records::access::{accounts, authors, people};
use crate::tables::{Records, RecordsError};
use roadstead_protocol::access::delegation::{Delegator, GetStandings, ObjectKind, Standing};
use roadstead_protocol::access::messages::{AccountKind, has_own_record};
use roadstead_protocol::access::team;

impl Query for GetStandings {
    type Answer = Vec<Standing>;
    const NAME: &'static str = "get_standings";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        self.accounts.iter().map(|name| standing(records, name)).collect()
    }
}

/// Expiry does not count: a transfer that began in time may finish.
fn standing(records: &dyn Records, name: &str) -> Result<Standing, RecordsError> {
    if has_own_record(name) {
        let person = people::get_cached(records, name)?.filter(|person| !person.is_suspended);
        return Ok(Standing { subject: person.map(|_| name.to_owned()), delegator: None });
    }
    let Some(account) = accounts::get_cached(records, name)?.filter(|account| !account.is_disabled) else {
        return Ok(Standing::default());
    };

    let delegator = if account.kind == AccountKind::Robot { delegator(records, name)? } else { None };
    Ok(Standing { subject: Some(account.subject(name)), delegator })
}

/// The ID of an author is the position of its first object, so the beginning of a chain has the lowest.
fn delegator(records: &dyn Records, robot: &str) -> Result<Option<Delegator>, RecordsError> {
    if let Some((name, _)) = team::split_name(robot) {
        return Ok(Some(Delegator { subject: team::subject(name), account: None }));
    }

    let first = authors::repository_admins_of(records, ObjectKind::Robot, robot)?.into_iter().min();
    let author = first.map(|id| authors::get(records, id)).transpose()?;
    Ok(author.map(|author| Delegator { subject: author.subject.clone(), account: author.account.clone() }))
}
