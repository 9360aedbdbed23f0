# Values for the operator of Roadstead. The registries themselves are custom resources of the kind Registry.

# The container image of the operator, which is also the default for registries.
image:
  # Registry and repository. The chart of a published release has a default; in a clone, `make deploy` sets it.
  repository: ""
  # Tag, as a string. Defaults to the version of the chart.
  tag: ""
  # Digest (`sha256:…`), which takes precedence over the tag.
  digest: ""
  # Pull policy of the operator's image: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent

# Image pull Secrets of the operator in this namespace, as `- name: NAME`.
imagePullSecrets: []

# Replaces the name of the chart in the names of objects.
nameOverride: ""

# Replaces the release and chart name in the names of objects.
fullnameOverride: ""

# Labels for all objects.
commonLabels: {}

# Namespaces that the operator watches. Empty means all. If set, the operator may only write to these namespaces, its own and those for
# nodes and preloads. They must already exist.
watchNamespaces: []

# Number of operator pods. One is active, the others are standby.
replicas: 2

# Log filter, such as `info,roadstead_operator=debug`.
logFilter: info

# The custom resource definitions: Registry, and those that describe its backups and its content.
crds:
  # Installs and upgrades them with the chart. They remain after an uninstall, since deleting them would delete all Registries.
  enabled: true

# The ServiceAccount of the operator.
serviceAccount:
  # Creates the ServiceAccount. Otherwise it must already exist.
  create: true
  # Name of the ServiceAccount. By default, it is derived from the release.
  name: ""
  # Annotations of the ServiceAccount.
  annotations: {}

# RBAC.
rbac:
  # Creates the roles and role bindings of the operator.
  create: true
  # Lets the operator read the cluster-scoped nodes, persistent volumes, storage classes, ingress classes and namespaces. Without it, the
  # operator cannot detect volumes on lost nodes or whether a class can expand volumes, and namespaces cannot accept pull secrets from
  # others.
  clusterReads: true
  # Adds the custom resources to the ClusterRoles view, edit and admin.
  aggregate: true

# Rejects the deletion of Registries with spec.deletionProtection, with a ValidatingAdmissionPolicy. It does not protect the CRD itself.
deletionProtection:
  # Creates the policy and its binding.
  enabled: true

# Lets Registries with spec.nodes.trust configure the container runtimes of the Kubernetes nodes.
nodes:
  # Creates a namespace whose pods may write to Kubernetes nodes, and the permissions for them.
  enabled: false
  # Name of this namespace. It allows privileged pods and is deleted with the chart, so use it for nothing else.
  namespace: roadstead-nodes
  # Host names that Registries may configure on the nodes: `registry.example.com`, or `.example.com` for all subdomains. With a prefix, as
  # in `images/registry.example.com`, only Registries in that namespace may use it. Empty allows none.
  hostnames: []
  # Upstreams for which Registries may answer the nodes (`spec.nodes.mirrors`), such as `images/docker.io` for Registries in the namespace
  # `images`. Such a Registry decides what every Pod with an image of that upstream runs. Empty allows none.
  mirrors: []
  # Directories that Registries may configure (`spec.nodes.certsDirectory`). Only the container runtime may read them. The defaults are
  # those of containerd, k3s, RKE2 and CRI-O.
  certsDirectories: [/etc/containerd/certs.d, /var/lib/rancher/k3s/agent/etc/containerd/certs.d, /var/lib/rancher/rke2/agent/etc/containerd/certs.d, /etc/containers/certs.d]

# Reports which images the workloads of this cluster run or name. A registry asks before it deletes such an image.
uses:
  # Reports to the Registries of this cluster. The operator may then list pods, deployments, replicasets, statefulsets, daemonsets,
  # controllerrevisions, jobs and cronjobs in all namespaces. It reads only their names, their owners and their images. Without it, an
  # operator that watches all namespaces still reports to the Registries that have a RegistryTeam.
  enabled: false
  # Name of this cluster in the reports. Defaults to `main`; a cluster that reports to another one needs a name of its own.
  cluster: ""
  # Further resources whose objects name images without having pods, such as `virtualmachines.kubevirt.io`. The operator may then list them
  # in all namespaces.
  resources: []
  # Reports to a registry in another cluster instead, from a pod of its own. To run only this pod here, set replicas to 0 and crds.enabled to
  # false.
  remote:
    # URL of the registry, `https://host`.
    url: ""
    # Secret in this namespace with the token of a robot under the key `token`, and CA certificates to trust under `ca.crt`, if needed.
    secretName: ""
    # Prefixes under which a second site or a proxy serves the registry's repositories. Such images are also reported without them.
    prefixes: []

# Lets RegistryPreloads pull images onto Kubernetes nodes before a rollout needs them.
preloads:
  # Creates a namespace in which the operator may create pods, and lets it watch all nodes and pods.
  enabled: false
  # Name of this namespace. It is deleted with the chart, so use it for nothing else.
  namespace: roadstead-preloads
  # The namespaces whose preloads may fill the disks of nodes, each as `{namespace: images}`. With `nodeSelector: {pool: shop}` in an
  # entry, they may use only the nodes that have these labels. Empty allows none.
  allow: []
  # Additional labels of the pods that pull, such as those that a policy of the cluster demands.
  podLabels: {}
  # Additional annotations of these pods.
  podAnnotations: {}
  # Requests and limits of these pods. Nothing runs in them, and a node without room for the requests does not preload.
  resources: {}

# Additional labels of the operator's pods.
podLabels: {}

# Annotations of the operator's pods.
podAnnotations: {}

# Leaves the user and group IDs of the operator and of all registries to OpenShift, whose restricted SCC refuses others. A change restarts
# the pods of all registries.
openshift: false

# Security context of the operator's pods.
podSecurityContext:
  # Forbids root.
  runAsNonRoot: true
  # User ID in the image.
  runAsUser: 65532
  # Group ID in the image.
  runAsGroup: 65532
  # Seccomp profile.
  seccompProfile:
    # The default profile of the container runtime.
    type: RuntimeDefault

# Security context of the operator's container.
securityContext:
  # Forbids privilege escalation.
  allowPrivilegeEscalation: false
  # The operator writes no files.
  readOnlyRootFilesystem: true
  # Linux capabilities.
  capabilities:
    # The operator needs none.
    drop: [ALL]

# Resources of the operator's container. Its memory usage grows slowly with the number of Registries.
resources:
  # Requests.
  requests:
    # CPU.
    cpu: 20m
    # Memory.
    memory: 64Mi
  # Limits. There is no CPU limit, since it would only slow the operator down.
  limits:
    # Memory.
    memory: 256Mi

# PriorityClass of the operator's pods.
priorityClassName: ""

# Node selector of the operator's pods.
nodeSelector: {}

# Tolerations of the operator's pods. By default, they are evicted from an unreachable node after 10 seconds.
tolerations: []

# Affinity of the operator's pods. By default, they prefer different nodes.
affinity: {}

# Objects for the Prometheus Operator and for Grafana. The operator creates the ServiceMonitor of each Registry itself.
monitoring:
  # Creates a PodMonitor for the operator and a PrometheusRule with alerts. This needs the CRDs of monitoring.coreos.com.
  enabled: false
  # Labels with which your Prometheus selects these objects.
  labels: {}
  # Scrape interval.
  interval: 30s
  # Alerts.
  rules:
    # Creates the PrometheusRule, if monitoring is enabled.
    enabled: true
    # Names of alerts to omit.
    disabled: []
    # Additional labels for each alert.
    labels: {}
    # URL prefix of `docs/runbooks/…` in the links of alerts. If it is empty, they name the path in the repository.
    runbooks: ""
  # A Grafana dashboard in a ConfigMap for Grafana's sidecar.
  dashboard:
    # Creates the ConfigMap, even if monitoring is disabled.
    enabled: false
    # Labels of the ConfigMap.
    labels:
      # The label that Grafana's sidecar selects.
      grafana_dashboard: "1"
    # Annotations of the ConfigMap, such as the folder.
    annotations: {}

# Settings of `helm test`, which pushes an image to a Registry and pulls it.
test:
  # Name of the Registry. Empty disables the test. The test logs in with a RegistryRobot of its own.
  registry: ""
  # Namespace of the Registry. Defaults to the namespace of the release.
  namespace: ""
  # Host to push to. Defaults to the Service of the Registry.
  hostname: ""
  # Repository to push to. The image is not deleted.
  repository: roadstead/helm-test
