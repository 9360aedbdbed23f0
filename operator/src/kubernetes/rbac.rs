//! The RBAC rules of the operator and of the agents on Kubernetes nodes, each with its reason. The chart's rules are
//! generated from this table, and the end-to-end tests compare it with the audit log of an API server. Pure.

use std::fmt::Write;

/// A rule of a role.
#[derive(Clone, Copy, Debug)]
pub struct RbacRule {
    pub groups: &'static [&'static str],
    pub resources: &'static [&'static str],
    /// Names of objects. Empty means all objects.
    pub names: &'static [&'static str],
    pub verbs: &'static [&'static str],
    pub why: &'static str,
}

/// The rules of a role, with the name under which the templates of the chart include them.
#[derive(Clone, Copy, Debug)]
pub struct Role {
    pub name: &'static str,
    pub about: &'static str,
    pub rules: &'static [RbacRule],
}

const WATCH_VERBS: &[&str] = &["get", "list", "watch"];
/// Applying a new object is a patch request that needs `create` and `patch`.
const APPLY_VERBS: &[&str] = &["get", "list", "create", "patch"];
const APPLY_AND_DELETE_VERBS: &[&str] = &["get", "list", "create", "patch", "delete"];
const APPLY_DELETE_AND_WATCH_VERBS: &[&str] = &["get", "list", "watch", "create", "patch", "delete"];

const fn rule(
    groups: &'static [&'static str],
    resources: &'static [&'static str],
    verbs: &'static [&'static str],
    why: &'static str,
) -> RbacRule {
    RbacRule { groups, resources, names: &[], verbs, why }
}

/// Stands for each custom resource that describes something in a registry.
const CONTENT_KINDS: &str = "<content>";

const ROADSTEAD_GROUP: &[&str] = &["roadstead.dev"];
const CORE_GROUP: &[&str] = &[""];
const APPS_GROUP: &[&str] = &["apps"];
const NETWORKING_GROUP: &[&str] = &["networking.k8s.io"];
const OPENSHIFT_ROUTE_GROUP: &[&str] = &["route.openshift.io"];
const COORDINATION_GROUP: &[&str] = &["coordination.k8s.io"];

pub const ROLES: [Role; 9] = [
    Role {
        name: "roadstead.rules",
        about: "The operator in the namespaces of Registries. It writes only there.",
        rules: &[
            rule(
                ROADSTEAD_GROUP,
                &["registries", "registrybackups"],
                WATCH_VERBS,
                "Read the objects that the operator reconciles.",
            ),
            rule(
                ROADSTEAD_GROUP,
                &["registries"],
                &["patch"],
                "Fill in spec.access.anonymous where it is missing. Nothing else is patched.",
            ),
            rule(
                ROADSTEAD_GROUP,
                &["registrypreloads"],
                &["list", "watch"],
                "Read the preloads. Without preloads.enabled, their status only says so.",
            ),
            rule(
                ROADSTEAD_GROUP,
                &[CONTENT_KINDS],
                &["get", "list", "watch", "patch"],
                "Reconcile the objects, and set their finalizer, which holds a deleted object until its registry is updated. Nothing else is patched.",
            ),
            rule(
                ROADSTEAD_GROUP,
                &["registryrobots"],
                &["create", "delete"],
                "The robot whose pull secret a namespace of a RegistryTeam gets. It is deleted when the namespace leaves.",
            ),
            rule(
                ROADSTEAD_GROUP,
                &["registries/status", "registrybackups/status", "registrypreloads/status", "<content>/status"],
                &["patch"],
                "Update the status.",
            ),
            rule(
                ROADSTEAD_GROUP,
                &["registries/finalizers"],
                &["update"],
                "Set owner references with blockOwnerDeletion. Where OwnerReferencesPermissionEnforcement is enabled, as in OpenShift, this needs the \
                 permission to update the finalizers of the owner.",
            ),
            rule(
                CORE_GROUP,
                &["serviceaccounts"],
                APPLY_VERBS,
                "The ServiceAccounts of a registry's pods, which have no permissions. The default one in a namespace of a RegistryTeam gets its pull secret.",
            ),
            rule(
                CORE_GROUP,
                &["secrets"],
                APPLY_DELETE_AND_WATCH_VERBS,
                "Store the keys of CAs. Only the pull secrets of RegistryRobots and the token of the scanners are deleted, when they are no longer needed.",
            ),
            rule(
                CORE_GROUP,
                &["configmaps"],
                APPLY_DELETE_AND_WATCH_VERBS,
                "Publish the CA certificates for clients. They are deleted when another issuer provides the certificate.",
            ),
            rule(
                CORE_GROUP,
                &["services"],
                APPLY_DELETE_AND_WATCH_VERBS,
                "The Services of a registry. Only the one with plain HTTP is deleted, when the Registry no longer has it.",
            ),
            rule(
                NETWORKING_GROUP,
                &["networkpolicies"],
                APPLY_DELETE_AND_WATCH_VERBS,
                "Deleted when the Registry disables them.",
            ),
            rule(
                NETWORKING_GROUP,
                &["ingresses"],
                APPLY_AND_DELETE_VERBS,
                "Deleted when the Registry no longer has an Ingress.",
            ),
            rule(
                &["policy"],
                &["poddisruptionbudgets"],
                APPLY_DELETE_AND_WATCH_VERBS,
                "Deleted when a single pod is left, which must remain evictable.",
            ),
            rule(
                APPS_GROUP,
                &["statefulsets"],
                APPLY_DELETE_AND_WATCH_VERBS,
                "The index. Its volume claim templates are immutable, so it is deleted without its pods and created again to change them.",
            ),
            rule(
                APPS_GROUP,
                &["deployments"],
                APPLY_DELETE_AND_WATCH_VERBS,
                "The pods that serve clients, and the scanners. Only the scanners are deleted, when the Registry no longer has them.",
            ),
            rule(
                &["autoscaling"],
                &["horizontalpodautoscalers"],
                APPLY_AND_DELETE_VERBS,
                "Deleted when the Registry disables autoscaling.",
            ),
            rule(
                &["cert-manager.io"],
                &["certificates"],
                APPLY_AND_DELETE_VERBS,
                "If cert-manager is installed. Deleted when another issuer provides the certificate.",
            ),
            rule(
                &["gateway.networking.k8s.io"],
                &["httproutes", "backendtlspolicies"],
                APPLY_AND_DELETE_VERBS,
                "If the Gateway API is installed. Deleted when the Registry no longer has a route.",
            ),
            rule(
                &["traefik.io"],
                &["serverstransports"],
                APPLY_AND_DELETE_VERBS,
                "If Traefik is installed. Deleted when the Registry no longer has an Ingress.",
            ),
            rule(
                OPENSHIFT_ROUTE_GROUP,
                &["routes"],
                APPLY_AND_DELETE_VERBS,
                "On OpenShift. Deleted when the Registry no longer has a Route.",
            ),
            rule(
                OPENSHIFT_ROUTE_GROUP,
                &["routes/custom-host"],
                &["create", "update"],
                "OpenShift checks this permission when a Route gets a host name or a CA, and when they change.",
            ),
            rule(
                &["monitoring.coreos.com"],
                &["servicemonitors"],
                APPLY_VERBS,
                "If the Prometheus Operator is installed.",
            ),
            rule(
                CORE_GROUP,
                &["pods"],
                &["list", "watch", "delete"],
                "Observe the pods. An index pod is deleted only together with its lost volume. All others are evicted, which respects disruption budgets.",
            ),
            rule(CORE_GROUP, &["pods/eviction"], &["create"], "Restart index pods one at a time to roll out a change."),
            rule(
                CORE_GROUP,
                &["persistentvolumeclaims"],
                &["list", "patch", "delete"],
                "Check the claim of a shared volume. Expand volumes of the index, and annotate the volume of a member that left. A \
                 volume of the index is deleted when its Kubernetes node is lost, or when an administrator declared it lost.",
            ),
            rule(
                &["batch"],
                &["jobs"],
                &["get", "create", "delete"],
                "Verify backups with a Job, which is deleted when its result is recorded.",
            ),
            rule(
                CORE_GROUP,
                &["events"],
                &["list", "create", "patch"],
                "Publish events, and count repeated ones. Read the events of Kubernetes, which are the only place that says why a pod or a volume is not \
                 created.",
            ),
        ],
    },
    Role {
        name: "roadstead.reads",
        about: "Cluster-scoped objects that the operator reads.",
        rules: &[
            rule(CORE_GROUP, &["nodes"], &["list"], "Check whether the Kubernetes node of a volume still exists."),
            rule(CORE_GROUP, &["persistentvolumes"], &["get"], "Find the Kubernetes node of a volume."),
            rule(&["storage.k8s.io"], &["storageclasses"], &["get"], "Check whether volumes can be expanded."),
            rule(
                NETWORKING_GROUP,
                &["ingressclasses"],
                &["list"],
                "Check whether a controller handles the Ingress of a registry.",
            ),
            rule(
                CORE_GROUP,
                &["namespaces"],
                WATCH_VERBS,
                "Check whether a namespace accepts pull secrets from RegistryRobots of another one, and find those that consent to a RegistryTeam.",
            ),
        ],
    },
    Role {
        name: "roadstead.usesRules",
        about: "The operator in all namespaces, if it reports which images are used: with uses.enabled, or to a Registry with teams.",
        rules: &[
            rule(CORE_GROUP, &["pods"], &["list"], "Find the images that run, with their digests."),
            rule(
                APPS_GROUP,
                &["deployments", "statefulsets", "daemonsets"],
                &["list"],
                "Find the images that workloads start next, even if they have no pods now.",
            ),
            rule(
                APPS_GROUP,
                &["replicasets", "controllerrevisions"],
                &["list"],
                "Find the images that a rollback starts.",
            ),
            rule(&["batch"], &["jobs", "cronjobs"], &["list"], "Find the images that jobs start next."),
        ],
    },
    Role {
        name: "roadstead.preloadReads",
        about: "The operator in the whole cluster, if it preloads images.",
        rules: &[
            rule(
                CORE_GROUP,
                &["nodes"],
                &["list", "watch"],
                "Find the nodes of a selector, and those that cannot pull.",
            ),
            rule(
                CORE_GROUP,
                &["pods"],
                &["list", "watch"],
                "Find the nodes that run a repository, and the results of the pods that pull.",
            ),
        ],
    },
    Role {
        name: "roadstead.preloadRules",
        about: "The operator in the namespace for preloads.",
        rules: &[
            rule(CORE_GROUP, &["pods"], &["create", "delete"], "The pods for which a kubelet pulls an image."),
            rule(
                CORE_GROUP,
                &["secrets"],
                APPLY_AND_DELETE_VERBS,
                "The pull secret of each preload, which is deleted with it.",
            ),
        ],
    },
    Role {
        name: "roadstead.leaseRules",
        about: "The operator in its own namespace, for leader election.",
        rules: &[
            rule(
                COORDINATION_GROUP,
                &["leases"],
                &["create"],
                "Create the lease. RBAC cannot restrict this to a name.",
            ),
            RbacRule {
                names: &["roadstead-operator"],
                ..rule(COORDINATION_GROUP, &["leases"], &["get", "update"], "Acquire and renew the lease.")
            },
            RbacRule {
                names: &["roadstead-operator"],
                ..rule(
                    COORDINATION_GROUP,
                    &["leases"],
                    &["delete"],
                    "Make the pod that holds the lease its owner, so that Kubernetes deletes them together. Where OwnerReferencesPermissionEnforcement is \
                     enabled, a change of the owner needs the permission to delete the object.",
                )
            },
        ],
    },
    Role {
        name: "roadstead.nodesRules",
        about: "The operator in the namespace for nodes.",
        rules: &[
            rule(
                APPS_GROUP,
                &["daemonsets"],
                APPLY_AND_DELETE_VERBS,
                "The agents of a registry, which are deleted with it.",
            ),
            rule(CORE_GROUP, &["configmaps"], APPLY_AND_DELETE_VERBS, "The CA certificates for Kubernetes nodes."),
            rule(
                CORE_GROUP,
                &["pods"],
                &["list"],
                "Read the reports of the agents, which are annotations of their pods.",
            ),
        ],
    },
    Role {
        name: "roadstead.agentRules",
        about: "The agents on Kubernetes nodes, in the namespace for nodes.",
        rules: &[
            rule(
                CORE_GROUP,
                &["pods/status"],
                &["patch"],
                "Report the state of the node on the agent's own pod. The permission only covers the status, since a patch of the pod itself could change its image on every node.",
            ),
            rule(
                APPS_GROUP,
                &["daemonsets"],
                &["get"],
                "Detect the deletion of the agent's DaemonSet, to remove the registry from the node.",
            ),
        ],
    },
    Role {
        name: "roadstead.agentReads",
        about: "Cluster-scoped objects that the agents on Kubernetes nodes read.",
        rules: &[rule(
            CORE_GROUP,
            &["nodes"],
            &["get"],
            "Find the container runtime of the node and its version, since their configurations differ.",
        )],
    },
];

/// The maximum width of a comment.
const MAX_COMMENT_WIDTH: usize = 130;

/// Generates the template of the chart with all rules.
pub fn template() -> String {
    let mut text = String::from("{{/* Written by `make generate` from operator/src/kubernetes/rbac.rs. */}}\n");
    for role in &ROLES {
        let _ = writeln!(text, "{{{{/* {} */}}}}\n{{{{- define \"{}\" -}}}}", role.about, role.name);
        for rule in role.rules {
            for line in wrapped(rule.why) {
                let _ = writeln!(text, "# {line}");
            }

            let _ = writeln!(text, "- apiGroups: {}", list(rule.groups));
            let _ = writeln!(text, "  resources: {}", list(&expand(rule.resources)));
            if !rule.names.is_empty() {
                let _ = writeln!(text, "  resourceNames: {}", list(rule.names));
            }
            let _ = writeln!(text, "  verbs: {}", list(rule.verbs));
        }
        text.push_str("{{- end -}}\n");
    }

    let kinds = expand(&["registries", "registrybackups", "registrypreloads", CONTENT_KINDS]).join(" ");
    let _ = writeln!(
        text,
        "{{{{/* All custom resources. */}}}}\n{{{{- define \"roadstead.kinds\" -}}}}\n{kinds}\n{{{{- end -}}}}"
    );

    text
}

fn expand(resources: &[&str]) -> Vec<String> {
    let plurals: Vec<_> = crate::crd::all().into_iter().map(|definition| definition.spec.names.plural).collect();
    let content = plurals
        .iter()
        .filter(|plural| !matches!(plural.as_str(), "registries" | "registrybackups" | "registrypreloads"));
    let expand = |resource: &&str| match resource.strip_prefix(CONTENT_KINDS) {
        Some(rest) => content.clone().map(|plural| format!("{plural}{rest}")).collect(),
        None => vec![(*resource).to_owned()],
    };
    resources.iter().flat_map(expand).collect()
}

fn list(words: &[impl AsRef<str>]) -> String {
    let words: Vec<&str> =
        words.iter().map(AsRef::as_ref).map(|word| if word.is_empty() { "\"\"" } else { word }).collect();
    format!("[{}]", words.join(", "))
}

fn wrapped(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() + 3 <= MAX_COMMENT_WIDTH => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::kubernetes::object::{DAEMON_SET, KINDS, Kind};

    fn verbs(role: &Role, group: &str, resource: &str) -> BTreeSet<&'static str> {
        let rules = role.rules.iter().filter(|rule| rule.groups.contains(&group) && rule.resources.contains(&resource));
        rules.flat_map(|rule| rule.verbs.iter().copied()).collect()
    }

    fn role(name: &str) -> &'static Role {
        ROLES.iter().find(|role| role.name == name).unwrap_or(&ROLES[0])
    }

    fn check_verbs(role: &Role, kind: Kind, may_delete: bool) {
        let found = verbs(role, kind.group, kind.plural);
        for verb in ["get", "list", "create", "patch"] {
            assert!(found.contains(verb), "{verb} {}", kind.plural);
        }
        assert_eq!(found.contains("delete"), may_delete, "delete {}", kind.plural);
    }

    #[test]
    fn the_operator_may_create_every_kind_and_delete_only_those_that_it_prunes() {
        for kind in KINDS {
            // StatefulSets are recreated to change their volume claim templates, and pull secrets of robots and the
            // Deployment of scanners are deleted.
            let is_deleted = kind.prunable || ["StatefulSet", "Secret", "Deployment"].contains(&kind.kind);
            check_verbs(role("roadstead.rules"), kind, is_deleted);
        }
        for kind in [DAEMON_SET].into_iter().chain(Kind::named("ConfigMap")) {
            check_verbs(role("roadstead.nodesRules"), kind, true);
        }
    }

    #[test]
    fn no_permission_is_granted_twice_or_without_a_reason() {
        for role in &ROLES {
            let mut seen = BTreeSet::new();
            for rule in role.rules {
                assert!(rule.why.ends_with('.'), "{rule:?}");
                for group in rule.groups {
                    for resource in rule.resources {
                        for verb in rule.verbs {
                            assert!(seen.insert((group, resource, verb)), "{}: {verb} {group}/{resource}", role.name);
                            assert!([*group, resource, verb].iter().all(|word| !word.contains('*')), "{rule:?}");
                        }
                    }
                }
            }
        }
    }

    #[test]
    fn a_long_reason_is_broken_between_words() {
        let text = "word ".repeat(60);
        let lines = wrapped(text.trim());
        assert!(lines.len() == 3 && lines.iter().all(|line| line.len() + 2 <= MAX_COMMENT_WIDTH), "{lines:?}");
        assert_eq!(lines.join(" "), text.trim());
    }
}
