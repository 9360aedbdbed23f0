//! Watches the namespaces, so that a team is reconciled as soon as one gives or withdraws its consent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use k8s_openapi::api::core::v1::Namespace;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;
use kube::runtime::{WatchStreamExt, controller, watcher};
use kube::{Api, ResourceExt};
use roadstead_api::teams::CONSENT_LABEL_PREFIX;

use crate::crd::RegistryTeam;
use crate::kubernetes::requests::WATCH_PAGE_SIZE;
use crate::resources::Watched;
use crate::runtime::operator::{ControllerError, Operator};
use crate::runtime::watch_errors::WatchErrors;

type TeamRef = ObjectRef<Watched<RegistryTeam>>;

const FIRST_TEAM_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The teams whose members may have changed. The watch begins with the first team, so an operator without one needs no permission for it.
pub fn changes(operator: &Operator, teams: Store<Watched<RegistryTeam>>) -> impl Stream<Item = TeamRef> + use<> {
    let namespaces = Api::<Watched<Namespace>>::all(operator.client.clone());
    let errors = WatchErrors::new("namespaces", &operator.metrics);
    let awaited = teams.clone();
    let events = stream::once(async move {
        while awaited.is_empty() {
            tokio::time::sleep(FIRST_TEAM_POLL_INTERVAL).await;
        }
        watcher(namespaces, watcher::Config::default().page_size(WATCH_PAGE_SIZE)).default_backoff()
    });

    let mut consents = Consents::default();
    events.flatten().flat_map(move |event| {
        let changed = match event {
            Ok(event) => match consents.observe(&event) {
                Concerned::All => teams.state().iter().map(|team| ObjectRef::from_obj(&**team)).collect(),
                Concerned::Teams(teams) => teams,
            },
            // A team that has namespaces lists them too, and says in its status why it cannot.
            Err(watcher::Error::InitialListFailed(_)) => Vec::new(),
            Err(error) => {
                errors.report::<ControllerError>(Some(controller::Error::QueueError(error)));
                Vec::new()
            }
        };
        stream::iter(changed)
    })
}

/// The teams that an event concerns.
enum Concerned {
    All,
    Teams(Vec<TeamRef>),
}

/// For each namespace that consents to teams, their namespaces and names. The event of a removed label no longer has them.
#[derive(Default)]
struct Consents(BTreeMap<String, BTreeSet<(String, String)>>);

impl Consents {
    /// Returns the teams to which a changed namespace consents, or did before. Any of its labels can matter to their selectors.
    fn observe(&mut self, event: &Event<Watched<Namespace>>) -> Concerned {
        match event {
            Event::Init => self.0.clear(),
            Event::InitApply(namespace) => drop(self.replace(namespace, consents_of(namespace))),
            // What has changed before the watch is unknown.
            Event::InitDone => return Concerned::All,
            Event::Apply(namespace) => return self.replace(namespace, consents_of(namespace)),
            Event::Delete(namespace) => return self.replace(namespace, BTreeSet::new()),
        }
        Concerned::Teams(Vec::new())
    }

    fn replace(&mut self, namespace: &Watched<Namespace>, consents: BTreeSet<(String, String)>) -> Concerned {
        let before = self.0.remove(&namespace.name_any()).unwrap_or_default();
        let teams = before.union(&consents).map(|(namespace, name)| ObjectRef::new(name).within(namespace)).collect();

        if !consents.is_empty() {
            self.0.insert(namespace.name_any(), consents);
        }
        Concerned::Teams(teams)
    }
}

fn consents_of(namespace: &Watched<Namespace>) -> BTreeSet<(String, String)> {
    let consent =
        |(label, team): (&String, &String)| Some((label.strip_prefix(CONSENT_LABEL_PREFIX)?.to_owned(), team.clone()));
    namespace.labels().iter().filter_map(consent).collect()
}

#[cfg(test)]
mod tests {
    use kube::core::{ObjectMeta, PartialObjectMetaExt};

    use super::*;

    fn namespace(labels: &[(&str, &str)]) -> Watched<Namespace> {
        let labels = labels.iter().map(|(label, value)| ((*label).to_owned(), (*value).to_owned())).collect();
        ObjectMeta { name: Some("shop".into()), labels: Some(labels), ..ObjectMeta::default() }.into_response_partial()
    }

    #[test]
    fn a_changed_namespace_concerns_the_teams_that_it_consents_to_and_those_that_it_did_before() {
        let mut consents = Consents::default();
        let mut teams = |event| {
            let name = |team: TeamRef| format!("{}/{}", team.namespace.unwrap_or_default(), team.name);
            match consents.observe(&event) {
                Concerned::All => "all".to_owned(),
                Concerned::Teams(teams) => teams.into_iter().map(name).collect::<Vec<_>>().join(" "),
            }
        };
        let of = |team| namespace(&[("team.roadstead.dev/images", team), ("tier", "test")]);

        assert_eq!(teams(Event::InitApply(of("a"))), "");
        assert_eq!(teams(Event::InitDone), "all");
        assert_eq!(teams(Event::Apply(of("b"))), "images/a images/b");
        assert_eq!(teams(Event::Apply(of("b"))), "images/b");
        assert_eq!(teams(Event::Apply(namespace(&[("tier", "test")]))), "images/b");
        assert_eq!(teams(Event::Apply(namespace(&[]))), "");
        assert_eq!(teams(Event::Apply(of("c"))), "images/c");
        assert_eq!(teams(Event::Delete(of("c"))), "images/c");
        assert!(consents.0.is_empty());
    }
}
