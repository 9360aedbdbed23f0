{{/* Written by `make generate` from operator/src/kubernetes/rbac.rs. */}}
{{/* The operator in the namespaces of Registries. It writes only there. */}}
{{- define "roadstead.rules" -}}
# Read the objects that the operator reconciles.
- apiGroups: [roadstead.dev]
  resources: [registries, registrybackups]
  verbs: [get, list, watch]
# Fill in spec.access.anonymous where it is missing. Nothing else is patched.
- apiGroups: [roadstead.dev]
  resources: [registries]
  verbs: [patch]
# Read the preloads. Without preloads.enabled, their status only says so.
- apiGroups: [roadstead.dev]
  resources: [registrypreloads]
  verbs: [list, watch]
# Reconcile the objects, and set their finalizer, which holds a deleted object until its registry is updated. Nothing else is
# patched.
- apiGroups: [roadstead.dev]
  resources: [registryusers, registryrobots, registrypolicies, registryteams, registryquotas, registryissuers, registryretentions, registrywebhooks, registryreleases, registryreplications, registryexceptions, registrygates, registrylimits]
  verbs: [get, list, watch, patch]
# The robot whose pull secret a namespace of a RegistryTeam gets. It is deleted when the namespace leaves.
- apiGroups: [roadstead.dev]
  resources: [registryrobots]
  verbs: [create, delete]
# Update the status.
- apiGroups: [roadstead.dev]
  resources: [registries/status, registrybackups/status, registrypreloads/status, registryusers/status, registryrobots/status, registrypolicies/status, registryteams/status, registryquotas/status, registryissuers/status, registryretentions/status, registrywebhooks/status, registryreleases/status, registryreplications/status, registryexceptions/status, registrygates/status, registrylimits/status]
  verbs: [patch]
# Set owner references with blockOwnerDeletion. Where OwnerReferencesPermissionEnforcement is enabled, as in OpenShift, this needs
# the permission to update the finalizers of the owner.
- apiGroups: [roadstead.dev]
  resources: [registries/finalizers]
  verbs: [update]
# The ServiceAccounts of a registry's pods, which have no permissions. The default one in a namespace of a RegistryTeam gets its
# pull secret.
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, list, create, patch]
# Store the keys of CAs. Only the pull secrets of RegistryRobots and the token of the scanners are deleted, when they are no
# longer needed.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch, delete]
# Publish the CA certificates for clients. They are deleted when another issuer provides the certificate.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, patch, delete]
# The Services of a registry. Only the one with plain HTTP is deleted, when the Registry no longer has it.
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
# Deleted when the Registry disables them.
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
# Deleted when the Registry no longer has an Ingress.
- apiGroups: [networking.k8s.io]
  resources: [ingresses]
  verbs: [get, list, create, patch, delete]
# Deleted when a single pod is left, which must remain evictable.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
# The index. Its volume claim templates are immutable, so it is deleted without its pods and created again to change them.
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
# The pods that serve clients, and the scanners. Only the scanners are deleted, when the Registry no longer has them.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, list, watch, create, patch, delete]
# Deleted when the Registry disables autoscaling.
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, create, patch, delete]
# If cert-manager is installed. Deleted when another issuer provides the certificate.
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, list, create, patch, delete]
# If the Gateway API is installed. Deleted when the Registry no longer has a route.
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes, backendtlspolicies]
  verbs: [get, list, create, patch, delete]
# If Traefik is installed. Deleted when the Registry no longer has an Ingress.
- apiGroups: [traefik.io]
  resources: [serverstransports]
  verbs: [get, list, create, patch, delete]
# On OpenShift. Deleted when the Registry no longer has a Route.
- apiGroups: [route.openshift.io]
  resources: [routes]
  verbs: [get, list, create, patch, delete]
# OpenShift checks this permission when a Route gets a host name or a CA, and when they change.
- apiGroups: [route.openshift.io]
  resources: [routes/custom-host]
  verbs: [create, update]
# If the Prometheus Operator is installed.
- apiGroups: [monitoring.coreos.com]
  resources: [servicemonitors]
  verbs: [get, list, create, patch]
# Observe the pods. An index pod is deleted only together with its lost volume. All others are evicted, which respects disruption
# budgets.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, delete]
# Restart index pods one at a time to roll out a change.
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
# Check the claim of a shared volume. Expand volumes of the index, and annotate the volume of a member that left. A volume of the
# index is deleted when its Kubernetes node is lost, or when an administrator declared it lost.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, patch, delete]
# Verify backups with a Job, which is deleted when its result is recorded.
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, create, delete]
# Publish events, and count repeated ones. Read the events of Kubernetes, which are the only place that says why a pod or a volume
# is not created.
- apiGroups: [""]
  resources: [events]
  verbs: [list, create, patch]
{{- end -}}
{{/* Cluster-scoped objects that the operator reads. */}}
{{- define "roadstead.reads" -}}
# Check whether the Kubernetes node of a volume still exists.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list]
# Find the Kubernetes node of a volume.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get]
# Check whether volumes can be expanded.
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get]
# Check whether a controller handles the Ingress of a registry.
- apiGroups: [networking.k8s.io]
  resources: [ingressclasses]
  verbs: [list]
# Check whether a namespace accepts pull secrets from RegistryRobots of another one, and find those that consent to a
# RegistryTeam.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
{{- end -}}
{{/* The operator in all namespaces, if it reports which images are used: with uses.enabled, or to a Registry with teams. */}}
{{- define "roadstead.usesRules" -}}
# Find the images that run, with their digests.
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
# Find the images that workloads start next, even if they have no pods now.
- apiGroups: [apps]
  resources: [deployments, statefulsets, daemonsets]
  verbs: [list]
# Find the images that a rollback starts.
- apiGroups: [apps]
  resources: [replicasets, controllerrevisions]
  verbs: [list]
# Find the images that jobs start next.
- apiGroups: [batch]
  resources: [jobs, cronjobs]
  verbs: [list]
{{- end -}}
{{/* The operator in the whole cluster, if it preloads images. */}}
{{- define "roadstead.preloadReads" -}}
# Find the nodes of a selector, and those that cannot pull.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
# Find the nodes that run a repository, and the results of the pods that pull.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
{{- end -}}
{{/* The operator in the namespace for preloads. */}}
{{- define "roadstead.preloadRules" -}}
# The pods for which a kubelet pulls an image.
- apiGroups: [""]
  resources: [pods]
  verbs: [create, delete]
# The pull secret of each preload, which is deleted with it.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, create, patch, delete]
{{- end -}}
{{/* The operator in its own namespace, for leader election. */}}
{{- define "roadstead.leaseRules" -}}
# Create the lease. RBAC cannot restrict this to a name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
# Acquire and renew the lease.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [roadstead-operator]
  verbs: [get, update]
# Make the pod that holds the lease its owner, so that Kubernetes deletes them together. Where
# OwnerReferencesPermissionEnforcement is enabled, a change of the owner needs the permission to delete the object.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [roadstead-operator]
  verbs: [delete]
{{- end -}}
{{/* The operator in the namespace for nodes. */}}
{{- define "roadstead.nodesRules" -}}
# The agents of a registry, which are deleted with it.
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [get, list, create, patch, delete]
# The CA certificates for Kubernetes nodes.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, create, patch, delete]
# Read the reports of the agents, which are annotations of their pods.
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
{{- end -}}
{{/* The agents on Kubernetes nodes, in the namespace for nodes. */}}
{{- define "roadstead.agentRules" -}}
# Report the state of the node on the agent's own pod. The permission only covers the status, since a patch of the pod itself
# could change its image on every node.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
# Detect the deletion of the agent's DaemonSet, to remove the registry from the node.
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [get]
{{- end -}}
{{/* Cluster-scoped objects that the agents on Kubernetes nodes read. */}}
{{- define "roadstead.agentReads" -}}
# Find the container runtime of the node and its version, since their configurations differ.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get]
{{- end -}}
{{/* All custom resources. */}}
{{- define "roadstead.kinds" -}}
registries registrybackups registrypreloads registryusers registryrobots registrypolicies registryteams registryquotas registryissuers registryretentions registrywebhooks registryreleases registryreplications registryexceptions registrygates registrylimits
{{- end -}}
