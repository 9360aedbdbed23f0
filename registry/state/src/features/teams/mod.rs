//! Defines and deletes teams. One entry changes a team together with its policy, its quota, its default retention policy and its objects.

mod narrowing;

use crate::command_error::{CommandError, invalid};
use crate::entry::Entry;
use crate::features::access::{authors, policies};
use crate::features::{quotas, retention};
use crate::records;
use crate::records::access::authors::Authorship;
use crate::records::access::issuers;
use crate::records::followed;
use crate::records::teams::{self, TeamRecord};
use crate::tables::{Records, RecordsError, Table, Transaction, encode};
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName};
use roadstead_protocol::access::pattern::Pattern;
use roadstead_protocol::access::quota::Quota;
use roadstead_protocol::access::team::{self, Team, TeamQuota};
use roadstead_protocol::access::unknown_names::is_team_name;
use roadstead_protocol::command::{Outcome, Refusal};
use roadstead_protocol::followed::{Key, Kind};

const MAX_TEAMS: usize = 1000;
const MAX_TEAM_BYTES: usize = 64 << 10;

pub fn put(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    team: &Team,
) -> Result<Outcome, CommandError> {
    let before = teams::get(transaction, name)?;
    if before.as_ref().is_some_and(|before| before.team == *team) {
        return Ok(Outcome::Done);
    }
    check_alone(name, team)?;
    if before.as_ref().is_none_or(|before| before.team.repositories != team.repositories) {
        check_among_others(transaction, name, team)?;
    }

    let subject = team::subject(name);
    let id = match &before {
        Some(before) => before.id,
        None => authors::enroll_team(transaction, entry, &subject)?,
    };
    if let Some(before) = &before {
        give_up(transaction, entry, name, before, &team.repositories)?;
    }
    for (pattern, _) in teams::left(transaction)?.iter().filter(|(pattern, _)| team.contains(pattern)) {
        teams::save_left(transaction, pattern, None);
    }

    teams::save(transaction, name, Some(&TeamRecord { team: team.clone(), id }));
    policies::store(transaction, &subject, &team.policy(name))?;
    set_quota(transaction, entry, &subject, &team.repositories, team.quota)?;
    set_retention(transaction, entry, (&subject, id), team)?;
    Ok(Outcome::Done)
}

pub fn delete(transaction: &mut Transaction<'_>, entry: &Entry<'_>, name: &str) -> Result<Outcome, CommandError> {
    let unknown = || Refusal::ResourceUnknown { name: format!("the team {name}") };
    let record = teams::get(transaction, name)?.ok_or_else(unknown)?;
    give_up(transaction, entry, name, &record, &[])?;

    let subject = team::subject(name);
    teams::save(transaction, name, None);
    policies::delete(transaction, &subject)?;
    set_quota(transaction, entry, &subject, &[], None)?;
    authors::retire_team(transaction, record.id, &subject);
    Ok(Outcome::Done)
}

/// The API has explained each of these before. The policy of the team checks its members.
fn check_alone(name: &str, team: &Team) -> Result<(), CommandError> {
    let is_valid = is_team_name(name)
        && team.repositories.iter().all(|pattern| team::as_quota_pattern(pattern).is_some())
        && team.retention.iter().all(|retention| retention.repositories == team.repositories);
    if !is_valid {
        return Err(invalid("the name or the repositories of the team are not valid"));
    }
    if encode(team).len() > MAX_TEAM_BYTES {
        return Err(invalid(format!("a team can have at most {MAX_TEAM_BYTES} bytes; put its members into groups")));
    }
    Ok(())
}

fn check_among_others(records: &dyn Records, name: &str, team: &Team) -> Result<(), CommandError> {
    if issuers::get(records, team::SUBJECT_KIND)?.is_some() {
        return Err(invalid(
            "the people of the issuer `team` could pass for teams; give that issuer another name first",
        ));
    }

    let mut others = teams::all(records)?;
    others.retain(|(other, _)| other != name);
    if others.len() >= MAX_TEAMS {
        return Err(invalid(format!("there can be at most {MAX_TEAMS} teams")));
    }

    for (other, record) in others {
        let is_wanted = |taken: &&Pattern| team.repositories.iter().any(|own| own.overlaps(taken));
        // At the source of a second site, two teams can have exchanged their repositories.
        if let Some(taken) = record.team.repositories.iter().find(is_wanted)
            && !(awaits_change(records, name)? && awaits_change(records, &other)?)
        {
            return Err(invalid(format!("the team {other} has {taken} already; choose other repositories")));
        }
    }
    Ok(())
}

/// Whether a followed team is not yet as at its source.
fn awaits_change(records: &dyn Records, name: &str) -> Result<bool, RecordsError> {
    let key = Key(Kind::Team, name.to_owned());
    Ok(followed::is_followed(records, &key)?
        && followed::get(records, &key)?.is_some_and(|found| found.conflict.is_some()))
}

/// Takes all but the `kept` repositories from a team and its objects.
fn give_up(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    before: &TeamRecord,
    kept: &[Pattern],
) -> Result<(), CommandError> {
    let is_lost = |pattern: &&Pattern| !kept.iter().any(|own| own.covers(pattern));
    let lost: Vec<_> = before.team.repositories.iter().filter(is_lost).collect();
    if lost.is_empty() {
        return Ok(());
    }

    for pattern in lost {
        teams::save_left(transaction, pattern, Some(&name.to_owned()));
    }
    narrowing::narrow_objects(transaction, entry, (name, before.id), kept)
}

fn set_quota(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    name: &str,
    repositories: &[Pattern],
    limits: Option<TeamQuota>,
) -> Result<(), CommandError> {
    let patterns: Vec<_> = repositories.iter().filter_map(team::as_quota_pattern).collect();
    if let (Some(TeamQuota { bytes, tags }), Some(first)) = (limits, patterns.first()) {
        quotas::store(transaction, entry, name, &Quota { repositories: first.clone(), bytes, tags }, patterns)?;
    } else if transaction.get(Table::Quotas, name.as_bytes())?.is_some() {
        quotas::delete(transaction, entry, name)?;
    }
    Ok(())
}

fn set_retention(
    transaction: &mut Transaction<'_>,
    entry: &Entry<'_>,
    (name, id): (&str, u64),
    team: &Team,
) -> Result<(), CommandError> {
    // A change makes the leader evaluate all repositories again.
    if records::retention::get(transaction, name)? == team.retention {
        return Ok(());
    }

    let object = ObjectName { kind: ObjectKind::Retention, name: name.to_owned() };
    let Some(wanted) = &team.retention else { return narrowing::delete_object(transaction, entry, &object) };
    retention::policies::store(transaction, entry, name, wanted)?;
    Ok(authors::assign(transaction, &object, &Authorship { author: id, repository_admins: vec![id] })?)
}
