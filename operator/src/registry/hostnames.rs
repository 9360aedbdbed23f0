//! Decides which Registry gets a host name that several want. Pure.
//!
//! A Registry holds the names in its status until it gives them up, so a newcomer can never take one away.

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;

use crate::crd::Registry;
use crate::crd::registry::RegistrySpec;

/// What a Registry wants, and what it holds.
#[derive(Clone, Debug)]
pub struct Claimant {
    /// `namespace/name`.
    title: String,
    wanted: Vec<String>,
    held: Vec<String>,
    has_proxy: bool,
    created: Option<Timestamp>,
}

/// A host name of a Registry that another one has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TakenHost {
    pub host: String,
    /// The other Registry, as `namespace/name`.
    pub holder: String,
}

impl Claimant {
    pub fn of(registry: &Registry) -> Self {
        Self {
            title: registry.title(),
            wanted: registry.spec.exposed_hosts(),
            held: registry.status.as_ref().map(|status| status.hostnames.clone()).unwrap_or_default(),
            has_proxy: registry.spec.exposure.has_proxy(),
            created: registry.creation_timestamp().map(|time| time.0),
        }
    }

    /// Whether it holds every name that it wants, so that the other Registries do not matter.
    pub fn holds_all(&self) -> bool {
        self.wanted.iter().all(|host| self.held.contains(host))
    }

    /// The names that it wants, and that others hold or come first for.
    pub fn taken_by(&self, all: &[Self]) -> Vec<TakenHost> {
        let taken = |host: &String| {
            let others = all.iter().filter(|other| other.title != self.title);
            let rivals = others.filter(|other| other.wanted.contains(host) || other.held.contains(host));
            let first = rivals.min_by_key(|rival| rival.rank(host))?;
            (first.rank(host) < self.rank(host)).then(|| TakenHost { host: host.clone(), holder: first.title.clone() })
        };
        self.wanted.iter().filter(|host| !self.held.contains(host)).filter_map(taken).collect()
    }

    /// The lowest comes first: the holder, then one whose clients may already come through a proxy, then the oldest.
    fn rank(&self, host: &String) -> (bool, bool, Option<Timestamp>, &str) {
        (!self.held.contains(host), !self.has_proxy, self.created, &self.title)
    }
}

/// The host names that a Registry wants, and that no other one has.
pub fn own_hosts(spec: &RegistrySpec, taken: &[TakenHost]) -> Vec<String> {
    let mut hosts = spec.exposed_hosts();
    hosts.retain(|host| taken.iter().all(|taken| taken.host != *host));
    hosts
}

/// The host names for the certificate of a Registry. An ingress controller may show the certificate of any Ingress that has the name which a
/// client asks for: "Certificate selection" in <https://doc.traefik.io/traefik/reference/routing-configuration/http/tls/tls-certificates/>.
pub fn certified_hosts(spec: &RegistrySpec, taken: &[TakenHost]) -> Vec<String> {
    if spec.exposure.ingress.is_some() { own_hosts(spec, taken) } else { spec.exposed_hosts() }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn claimant(title: &str, created: i64, wanted: &[&str], held: &[&str]) -> Claimant {
        let owned = |hosts: &[&str]| hosts.iter().map(ToString::to_string).collect();
        let created = Timestamp::from_second(created).ok();
        Claimant { title: title.into(), wanted: owned(wanted), held: owned(held), has_proxy: true, created }
    }

    /// The names that each Registry does not get.
    fn taken(all: &[Claimant]) -> Vec<String> {
        let hosts =
            |one: &Claimant| one.taken_by(all).into_iter().map(|taken| taken.host).collect::<Vec<_>>().join(" ");
        all.iter().map(hosts).collect()
    }

    #[test]
    fn the_holder_keeps_a_name_even_against_an_older_registry() {
        let all = [claimant("a/old", 1, &["x"], &["y"]), claimant("b/young", 2, &["x"], &["x"])];
        assert_eq!(taken(&all), ["x", ""]);
        assert_eq!(all[0].taken_by(&all)[0].holder, "b/young");
        assert!(all[1].holds_all() && !all[0].holds_all());
    }

    #[test]
    fn of_two_that_ask_at_once_exactly_one_gets_a_name() {
        assert_eq!(taken(&[claimant("a/r", 2, &["x"], &[]), claimant("b/r", 1, &["x"], &[])]), ["x", ""]);
        assert_eq!(taken(&[claimant("a/r", 1, &["x"], &[]), claimant("b/r", 1, &["x"], &[])]), ["", "x"]);

        let internal = Claimant { has_proxy: false, ..claimant("a/r", 1, &["x"], &[]) };
        assert_eq!(taken(&[internal, claimant("b/r", 2, &["x"], &[])]), ["x", ""]);
    }

    #[test]
    fn the_names_of_mirror_groups_count_too() {
        let all =
            [claimant("a/r", 1, &["x", "group"], &["x", "group"]), claimant("b/r", 2, &["y", "group", "x"], &["y"])];
        assert_eq!(taken(&all), ["", "group x"]);
    }

    #[test]
    fn a_name_is_free_only_once_its_holder_has_given_it_up() {
        assert_eq!(taken(&[claimant("a/r", 1, &["y"], &["x"]), claimant("b/r", 2, &["x"], &[])]), ["", "x"]);
        assert_eq!(taken(&[claimant("a/r", 1, &["y"], &["y"]), claimant("b/r", 2, &["x"], &[])]), ["", ""]);
    }
}
