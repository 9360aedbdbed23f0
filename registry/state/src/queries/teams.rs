//! Queries of teams, of their objects that have stopped, and of the repositories that they have given up.

use crate::features::access::guard::bounds::Bound;
use crate::features::access::managed_by;
use crate::queries::query::Query;
use crate::records::access::{accounts, authors, policies, tokens};
use crate::records::quotas::{self, Phase, QuotaRecord};
use crate::records::teams::TeamRecord;
use crate::records::{repositories, teams};
use crate::tables::{Records, RecordsError, Table, go_on_if, load};
use roadstead_protocol::access::delegation::{ObjectKind, ObjectName};
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::access::policy::Verb;
use roadstead_protocol::access::team::{
    self, LeftByTeam, ListLeftByTeams, ListStoppedInTeams, ListTeams, StoppedObject, TEAMS, TeamView,
};
use roadstead_protocol::access::unknown_names::is_team_name;

/// How many repositories stand for all that a team has left.
const MAX_NAMED_REPOSITORIES: usize = 4;

impl Query for ListTeams {
    type Answer = Vec<TeamView>;
    const NAME: &'static str = "list_teams";

    fn is_scan(&self) -> bool {
        self.name.is_none()
    }

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let mut found = Vec::new();
        for (name, record) in named_or_all(records, self.name.as_ref())? {
            let managed_by = managed_by::get(records, TEAMS, &name)?.map(|by| by.object);
            let usage = usage(records, &name)?;
            found.push(TeamView { name, team: record.team, managed_by, usage });
        }
        Ok(found)
    }
}

fn usage(records: &dyn Records, name: &str) -> Result<Option<(u64, u64)>, RecordsError> {
    let quota = load::<QuotaRecord>(records, Table::Quotas, team::subject(name).as_bytes())?;
    let Some(quota) = quota.filter(|quota| quota.phase == Phase::Done) else { return Ok(None) };

    let usage = quotas::usage(records, quota.id, 1)?.pop().map(|(_, usage)| usage).unwrap_or_default();
    Ok(Some((usage.bytes, usage.tags)))
}

impl Query for ListLeftByTeams {
    type Answer = Vec<LeftByTeam>;
    const NAME: &'static str = "list_left_by_teams";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let left = teams::left(records)?;
        if left.is_empty() {
            return Ok(Vec::new());
        }
        let rules = policies::in_force(records)?.rules;
        let allowed: Vec<_> =
            rules.all().filter(|rule| rule.deny.is_empty()).flat_map(|rule| &rule.repositories).collect();
        let of_teams: Vec<_> =
            teams::all(records)?.into_iter().flat_map(|(_, record)| record.team.repositories).collect();

        let mut found = Vec::new();
        for (pattern, team) in left {
            let mut taken: Vec<Pattern> = allowed.iter().copied().filter(|own| pattern.covers(own)).cloned().collect();
            taken.extend(of_teams.iter().filter(|own| own.overlaps(&pattern)).cloned());

            let mut names = Vec::new();
            let prefix = pattern.as_str().trim_end_matches("/**");
            repositories::visit_with_prefix(records, prefix.as_bytes(), prefix, &mut |name| {
                if matches_any(std::slice::from_ref(&pattern), name.as_str()) && !matches_any(&taken, name.as_str()) {
                    names.push(name);
                }
                go_on_if(names.len() < MAX_NAMED_REPOSITORIES)
            })?;
            if !names.is_empty() {
                found.push(LeftByTeam { team, pattern, repositories: names });
            }
        }
        Ok(found)
    }
}

impl Query for ListStoppedInTeams {
    type Answer = Vec<StoppedObject>;
    const NAME: &'static str = "list_stopped_in_teams";
    const IS_SCAN: bool = true;

    fn answer(&self, records: &dyn Records) -> Result<Self::Answer, RecordsError> {
        let mut found = Vec::new();
        for (team, record) in named_or_all(records, self.team.as_ref())? {
            // Policies have no bound.
            for object in
                authors::objects(records, record.id, None)?.into_iter().filter(|it| it.kind != ObjectKind::Policy)
            {
                for id in bounds_of(records, &object)?.into_iter().filter(|id| *id != record.id) {
                    let area = Bound::all(records, [id])?[0].area(Verb::Admin);
                    if !record.team.repositories.iter().any(|pattern| area.overlaps(pattern)) {
                        found.push(StoppedObject {
                            team: team.clone(),
                            object,
                            author: authors::get(records, id)?.subject.clone(),
                        });
                        break;
                    }
                }
            }
        }
        Ok(found)
    }
}

/// The authors that bound an object. For a robot, also those of its newest token.
fn bounds_of(records: &dyn Records, object: &ObjectName) -> Result<Vec<u64>, RecordsError> {
    let mut ids = authors::repository_admins_of(records, object.kind, &object.name)?;
    if object.kind == ObjectKind::Robot
        && let Some(newest) = accounts::get(records, &object.name)?.and_then(|mut robot| robot.tokens.pop())
    {
        ids.extend(tokens::get(records, &newest)?.into_iter().flat_map(|token| token.repository_admins));
    }
    Ok(ids)
}

fn named_or_all(records: &dyn Records, name: Option<&String>) -> Result<Vec<(String, TeamRecord)>, RecordsError> {
    Ok(match name {
        Some(name) if !is_team_name(name) => Vec::new(),
        Some(name) => Vec::from_iter(teams::get(records, name)?.map(|record| (name.clone(), record))),
        None => teams::all(records)?,
    })
}
