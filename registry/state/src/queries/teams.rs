//! Queries of teams, and of the repositories that they have given up.

use crate::features::access::managed_by;
use crate::queries::query::Query;
use crate::records::access::policies;
use crate::records::quotas::{self, Phase, QuotaRecord};
use crate::records::{repositories, teams};
use crate::tables::{Records, RecordsError, Table, go_on_if, load};
use roadstead_protocol::access::pattern::{Pattern, matches_any};
use roadstead_protocol::access::team::{self, LeftByTeam, ListLeftByTeams, ListTeams, TEAMS, TeamView};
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
        let wanted = match &self.name {
            Some(name) if !is_team_name(name) => Vec::new(),
            Some(name) => Vec::from_iter(teams::get(records, name)?.map(|record| (name.clone(), record))),
            None => teams::all(records)?,
        };

        let mut found = Vec::new();
        for (name, record) in wanted {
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
