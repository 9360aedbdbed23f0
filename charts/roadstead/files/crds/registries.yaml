apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registries.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: Registry
    plural: registries
    shortNames:
    - rsd
    singular: registry
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: Ready
      type: string
    - description: Ready pods that serve clients, of the desired number
      jsonPath: .status.pods
      name: Pods
      type: string
    - description: Healthy index nodes, of the desired number
      jsonPath: .status.index.ready
      name: Index
      type: string
    - jsonPath: .spec.hostname
      name: Host
      type: string
    - jsonPath: .status.conditions[?(@.type=='Healthy')].reason
      name: Reason
      type: string
    - description: Whether the registry does all that its spec says
      jsonPath: .status.conditions[?(@.type=='Healthy')].status
      name: Healthy
      type: string
    - jsonPath: .status.index.leader
      name: Leader
      priority: 1
      type: string
    - jsonPath: .status.version
      name: Version
      priority: 1
      type: string
    - jsonPath: .status.storage
      name: Storage
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A replicated OCI image registry on object storage.
        properties:
          spec:
            description: A replicated OCI image registry on object storage.
            properties:
              access:
                default: {}
                description: |-
                  Who may use the registry: anonymous access, ServiceAccount tokens and LDAP. Accounts and policies are managed with RegistryUser,
                  RegistryRobot and RegistryPolicy.
                properties:
                  anonymous:
                    description: |-
                      Permissions of clients without an account. Each value includes the ones before it: `Nothing`, `Pull`, `Push`, `Delete`. The operator
                      fills in `Nothing` for a new Registry. If you remove the field later, clients that could pull still can, but they can do no more.
                    enum:
                    - Nothing
                    - Pull
                    - Push
                    - Delete
                    - nothing
                    - pull
                    - push
                    - delete
                    type: string
                  encryptionKeys:
                    description: |-
                      A Secret with your own keys to encrypt the secrets in the index and its archive, instead of the key that the operator generates in
                      the Secret `NAME-encryption-key`: 32 random bytes in base64, as from `openssl rand -base64 32`. To replace the key, put a new one in
                      front of it, separated by a comma. Keep a copy outside of the cluster.
                    properties:
                      key:
                        default: password
                        description: Key in the Secret.
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                      secretName:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - secretName
                    type: object
                  kubernetes:
                    description: Accepts tokens of the ServiceAccounts of this cluster.
                    properties:
                      audience:
                        description: Audience that tokens must have. Defaults to `hostname`.
                        maxLength: 253
                        minLength: 1
                        type: string
                      rbac:
                        default: false
                        description: >-
                          Grants permissions by RBAC rules for `repositories.roadstead.dev` in the
                          namespace of the Registry, in addition to policies.
                        type: boolean
                    type: object
                  ldap:
                    description: Authenticates users against an LDAP directory.
                    properties:
                      bindDn:
                        description: >-
                          DN with which the registry searches for users and groups. By default, it
                          searches anonymously.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      bindPassword:
                        description: Password of `bindDn`.
                        properties:
                          key:
                            default: password
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          secretName:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - secretName
                        type: object
                      caSecretName:
                        description: >-
                          Name of a Secret with the CA certificates of the LDAP server in the key
                          `ca.crt`. Defaults to the public CAs.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      certificateSecretName:
                        description: >-
                          Name of a Secret with a client certificate in the keys `tls.crt` and `tls.key`,
                          for an LDAP server that demands one.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      groupAttribute:
                        description: >-
                          Attribute with the name of a group, which policies refer to as
                          `group:ldap:NAME`. Defaults to `cn`.
                        maxLength: 128
                        minLength: 1
                        type: string
                      groupBase:
                        description: Base DN of the search for groups. By default, groups are not searched.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      groupFilter:
                        description: |-
                          Filter that finds the groups of a user. `{dn}` is replaced by the DN and `{user}` by the name of the user. Defaults to
                          `(member={dn})`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                      nameAttribute:
                        description: >-
                          Attribute with the canonical name of a user, which policies refer to as
                          `ldap:NAME`. Defaults to `uid`.
                        maxLength: 128
                        minLength: 1
                        type: string
                      ownsNames:
                        default: false
                        description: >-
                          Treats LDAP names like the names of local users, so that `{user}` in the
                          patterns of policies matches them.
                        type: boolean
                      startTls:
                        default: false
                        description: Upgrades `ldap://` connections with StartTLS.
                        type: boolean
                      url:
                        description: "URL of the LDAP server: `ldaps://host` or `ldap://host`, with an optional port. The ports default to 636 and 389."
                        maxLength: 512
                        pattern: ^ldaps?://[^/?#@\s]+$
                        type: string
                      userBase:
                        description: Base DN of the search for users.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      userFilter:
                        description: >-
                          Filter that finds a user. `{user}` is replaced by the name that the user
                          entered. Defaults to `(uid={user})`.
                        maxLength: 4096
                        minLength: 1
                        type: string
                    required:
                    - url
                    - userBase
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .url
                      message: "passwords must be encrypted in transit: use ldaps://, or set startTls to true"
                      rule: self.url.startsWith('ldaps://') || self.startTls
                    - message: set both bindDn and bindPassword, or neither for an anonymous search
                      rule: has(self.bindDn) == has(self.bindPassword)
                  loginClientsSecretName:
                    description: |-
                      A Secret with the OAuth client ID and client secret that the web pages use at each OpenID provider. For the issuer `google`, its key
                      `google.id` has the client ID, and `google.secret` the client secret.
                    type: string
                type: object
              autoscaling:
                description: Creates a HorizontalPodAutoscaler that changes `replicas`.
                properties:
                  maxReplicas:
                    description: Maximum number of Pods.
                    format: int32
                    maximum: 500
                    minimum: 1
                    type: integer
                  minReplicas:
                    default: 2
                    description: Minimum number of Pods.
                    format: int32
                    maximum: 500
                    minimum: 1
                    type: integer
                  targetCpuPercent:
                    default: 80
                    description: >-
                      Target CPU utilization, in percent of the requested CPU
                      (`pods.resources.requests.cpu`).
                    format: int32
                    maximum: 400
                    minimum: 1
                    type: integer
                required:
                - maxReplicas
                type: object
                x-kubernetes-validations:
                - message: minReplicas must not be larger than maxReplicas
                  rule: self.minReplicas <= self.maxReplicas
              bootstrap:
                description: |-
                  Restores the registry from a backup or an archive in its storage instead of starting empty. Only read when the Registry is created.
                  On `storage.claim`, it replaces the index on the volume of an earlier Registry of this name.
                properties:
                  archive:
                    description: >-
                      Restores from the continuous archive in the storage. It lacks at most the last
                      seconds before the old registry was lost.
                    properties:
                      position:
                        description: Restores the state after this log entry. Defaults to the newest entry.
                        format: int64
                        minimum: 1
                        type: integer
                    type: object
                  backup:
                    description: Name of a backup in the storage.
                    maxLength: 128
                    minLength: 1
                    type: string
                  takeOver:
                    default: false
                    description: |-
                      Takes ownership of the storage. Set this only if the old registry is permanently gone. Without it, the new registry is a copy, which
                      deletes nothing that the old one owns.
                    type: boolean
                type: object
                x-kubernetes-validations:
                - message: "bootstrap is only read when the Registry is created: it cannot be changed later"
                  rule: self == oldSelf
                - message: set either bootstrap.backup or bootstrap.archive
                  rule: "[has(self.backup), has(self.archive)].filter(given, given).size() == 1"
              cache:
                description: |-
                  The disk on which each Pod that serves clients caches layers from the storage. Defaults to an `emptyDir` of 10Gi. On
                  `storage.shared`, there is no cache unless this field is set.
                properties:
                  size:
                    default: 10Gi
                    description: >-
                      Size of the disk, of which the cache fills at most 80 %. At least 16Mi, or 0
                      for a cache in memory only.
                    x-kubernetes-int-or-string: true
                  volume:
                    description: >-
                      Gives each Pod a volume of its own (a generic ephemeral volume). Without it,
                      the disk is an `emptyDir` on the Kubernetes node.
                    properties:
                      storageClassName:
                        description: Storage class of the volumes. Defaults to the default class of the cluster.
                        minLength: 1
                        type: string
                    type: object
                type: object
              credentialsSecrets:
                description: >-
                  Secrets with the accounts at the sources of replications, in the form of
                  `mirrors[].credentialsSecret`.
                items:
                  maxLength: 253
                  minLength: 1
                  pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 100
                type: array
              deletionProtection:
                default: false
                description: "Protects the Registry from deletion: the API server rejects requests to delete it."
                type: boolean
              exposure:
                default:
                  service:
                    port: 443
                    type: ClusterIP
                description: "How clients reach the registry: the Service, and optionally an Ingress, a Gateway route or a Route of OpenShift."
                properties:
                  gateway:
                    description: |-
                      An HTTPRoute for `hostname`, and a BackendTLSPolicy, since the Pods serve HTTPS. The route has no request timeout, except on controllers
                      that reject this setting, such as that of GKE: set the timeout there with a `GCPBackendPolicy`.
                    properties:
                      parentRefs:
                        description: Gateways that the route is attached to.
                        items:
                          description: A Gateway or one of its listeners.
                          properties:
                            name:
                              minLength: 1
                              type: string
                            namespace:
                              type: string
                            sectionName:
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 8
                        minItems: 1
                        type: array
                    required:
                    - parentRefs
                    type: object
                  ingress:
                    description: |-
                      An Ingress for `hostname`. The operator tells Traefik, HAProxy, NGINX, OpenShift and the load balancers of AWS and GCE to use HTTPS to
                      the Pods and to accept large layers. For other controllers, set `plainHttp`.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: >-
                          Additional annotations. They take precedence over the ones that the operator
                          sets.
                        type: object
                      className:
                        description: >-
                          Name of the IngressClass. Defaults to the default class of the cluster. On GKE,
                          `gce` and `gce-internal` need no IngressClass.
                        type: string
                    type: object
                  plainHttp:
                    description: |-
                      Lets the proxy of `ingress` or `gateway` use plain HTTP to the Pods, through the Service `NAME-http`. Passwords then cross the network of
                      the cluster unencrypted.
                    properties:
                      proxyNamespace:
                        description: >-
                          Namespace of the Pods of the proxy. The NetworkPolicy closes the port to all
                          others.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - proxyNamespace
                    type: object
                  route:
                    description: A Route of OpenShift for `hostname`.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: >-
                          Additional annotations. They take precedence over the ones that the operator
                          sets.
                        type: object
                      termination:
                        default: Passthrough
                        description: |-
                          `Passthrough`: clients see the certificate of the registry. `Reencrypt`: they see the default certificate of the router, which must
                          be valid for `hostname`.
                        enum:
                        - Passthrough
                        - Reencrypt
                        - passthrough
                        - reencrypt
                        type: string
                    type: object
                  service:
                    default:
                      port: 443
                      type: ClusterIP
                    description: The Service of the Pods that serve clients.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the Service.
                        type: object
                      externalTrafficPolicy:
                        description: |-
                          `Local` preserves the IP addresses of clients: a connection stays on the Kubernetes node that receives it, and nodes without a Pod
                          receive none. Defaults to `Cluster`, as in Kubernetes.
                        enum:
                        - Cluster
                        - Local
                        type: string
                      loadBalancerClass:
                        description: Load balancer implementation, for the type `LoadBalancer`.
                        type: string
                      loadBalancerSourceRanges:
                        description: |-
                          Networks from which the load balancer accepts clients, such as `203.0.113.0/24`. Defaults to all. The cloud provider must support
                          this.
                        items:
                          maxLength: 64
                          minLength: 1
                          pattern: ^[0-9a-fA-F.:]+/[0-9]{1,3}$
                          type: string
                        maxItems: 100
                        type: array
                      nodePort:
                        description: >-
                          Port on the Kubernetes nodes, for the type `NodePort`. By default, Kubernetes
                          chooses one.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                      port:
                        default: 443
                        description: Port of the Service, which serves HTTPS.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                      type:
                        default: ClusterIP
                        description: Type of the Service.
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: nodePort requires the type NodePort
                      rule: "!has(self.nodePort) || self.type == 'NodePort'"
                    - message: loadBalancerSourceRanges requires the type LoadBalancer
                      rule: "!has(self.loadBalancerSourceRanges) || self.loadBalancerSourceRanges.size() == 0 || self.type == 'LoadBalancer'"
                    - message: externalTrafficPolicy requires the type LoadBalancer or NodePort
                      rule: "!has(self.externalTrafficPolicy) || self.type != 'ClusterIP'"
                type: object
                x-kubernetes-validations:
                - message: "plainHttp is only for the proxy of ingress or gateway: set one of them, or remove plainHttp"
                  rule: "!has(self.plainHttp) || has(self.ingress) || has(self.gateway)"
              hostname:
                description: |-
                  DNS name of the registry, without a port. Clients inside and outside of the cluster and the Kubernetes nodes use it: it is part of
                  image names.
                maxLength: 253
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: hostname must be a DNS name only, without https:// and without a path
                  rule: "!self.contains('/')"
                - message: "hostname must not have a port: set exposure.service.port, or the port of your load balancer or ingress controller"
                  rule: "!self.matches(':[0-9]+$')"
                - message: hostname must be a DNS name in lower case, such as registry.example.com
                  rule: >-
                    self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*(:[0-9]+|/.*|://.*)?$')
              image:
                description: >-
                  Container image of all Pods. Defaults to the image that the operator was
                  installed with.
                minLength: 1
                type: string
              index:
                default:
                  featureLevel: Automatic
                  pods: {}
                  replicas: 3
                  volume:
                    size: 10Gi
                description: The replicated index, which stores tags and manifests.
                properties:
                  featureLevel:
                    default: Automatic
                    description: |-
                      Who enables the feature level of a new version: `Automatic` (the operator, once all index nodes support it) or `Manual`. Until it is
                      enabled, you can go back to the previous version. `Manual` holds back only the newest level: older data is raised when it is opened.
                    enum:
                    - Automatic
                    - Manual
                    - automatic
                    - manual
                    type: string
                  pods:
                    default: {}
                    description: Scheduling, resources and metadata of the index Pods.
                    properties:
                      affinity:
                        description: >-
                          Affinity rules. Unless you set `podAntiAffinity`, Pods of the same kind prefer
                          different Kubernetes nodes.
                        properties:
                          nodeAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    preference:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - preference
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                properties:
                                  nodeSelectorTerms:
                                    items:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchFields:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                      type: object
                                    type: array
                                required:
                                - nodeSelectorTerms
                                type: object
                            type: object
                          podAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                          podAntiAffinity:
                            properties:
                              preferredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    podAffinityTerm:
                                      properties:
                                        labelSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        matchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        mismatchLabelKeys:
                                          items:
                                            type: string
                                          type: array
                                        namespaceSelector:
                                          properties:
                                            matchExpressions:
                                              items:
                                                properties:
                                                  key:
                                                    type: string
                                                  operator:
                                                    type: string
                                                  values:
                                                    items:
                                                      type: string
                                                    type: array
                                                required:
                                                - key
                                                - operator
                                                type: object
                                              type: array
                                            matchLabels:
                                              additionalProperties:
                                                type: string
                                              type: object
                                          type: object
                                        namespaces:
                                          items:
                                            type: string
                                          type: array
                                        topologyKey:
                                          type: string
                                      required:
                                      - topologyKey
                                      type: object
                                    weight:
                                      format: int32
                                      type: integer
                                  required:
                                  - podAffinityTerm
                                  - weight
                                  type: object
                                type: array
                              requiredDuringSchedulingIgnoredDuringExecution:
                                items:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                type: array
                            type: object
                        type: object
                      annotations:
                        additionalProperties:
                          type: string
                        description: Additional annotations.
                        type: object
                      containerSecurityContext:
                        description: >-
                          Overrides fields of the container's security context, as far as the Pod
                          Security Standard `restricted` allows.
                        properties:
                          allowPrivilegeEscalation:
                            type: boolean
                          appArmorProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          capabilities:
                            properties:
                              add:
                                items:
                                  type: string
                                type: array
                              drop:
                                items:
                                  type: string
                                type: array
                            type: object
                          privileged:
                            type: boolean
                          procMount:
                            type: string
                          readOnlyRootFilesystem:
                            type: boolean
                          runAsGroup:
                            format: int64
                            type: integer
                          runAsNonRoot:
                            type: boolean
                          runAsUser:
                            format: int64
                            type: integer
                          seLinuxOptions:
                            properties:
                              level:
                                type: string
                              role:
                                type: string
                              type:
                                type: string
                              user:
                                type: string
                            type: object
                          seccompProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          windowsOptions:
                            properties:
                              gmsaCredentialSpec:
                                type: string
                              gmsaCredentialSpecName:
                                type: string
                              hostProcess:
                                type: boolean
                              runAsUserName:
                                type: string
                            type: object
                        type: object
                      imagePullSecrets:
                        description: Secrets for pulling the container image of the Pods.
                        items:
                          description: >-
                            LocalObjectReference contains enough information to let you locate the
                            referenced object inside the same namespace.
                          properties:
                            name:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      labels:
                        additionalProperties:
                          type: string
                        description: Additional labels.
                        type: object
                      nodeSelector:
                        additionalProperties:
                          type: string
                        description: Labels that a Kubernetes node must have to run these Pods.
                        type: object
                      priorityClassName:
                        description: Name of the PriorityClass.
                        type: string
                      resources:
                        description: CPU and memory requests and limits of the container.
                        properties:
                          claims:
                            items:
                              properties:
                                name:
                                  type: string
                                request:
                                  type: string
                              required:
                              - name
                              type: object
                            type: array
                          limits:
                            additionalProperties:
                              x-kubernetes-int-or-string: true
                            type: object
                          requests:
                            additionalProperties:
                              x-kubernetes-int-or-string: true
                            type: object
                        type: object
                      securityContext:
                        description: >-
                          Overrides fields of the Pod's security context, as far as the Pod Security
                          Standard `restricted` allows.
                        properties:
                          appArmorProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          fsGroup:
                            format: int64
                            type: integer
                          fsGroupChangePolicy:
                            type: string
                          runAsGroup:
                            format: int64
                            type: integer
                          runAsNonRoot:
                            type: boolean
                          runAsUser:
                            format: int64
                            type: integer
                          seLinuxChangePolicy:
                            type: string
                          seLinuxOptions:
                            properties:
                              level:
                                type: string
                              role:
                                type: string
                              type:
                                type: string
                              user:
                                type: string
                            type: object
                          seccompProfile:
                            properties:
                              localhostProfile:
                                type: string
                              type:
                                type: string
                            required:
                            - type
                            type: object
                          supplementalGroups:
                            items:
                              format: int64
                              type: integer
                            type: array
                          supplementalGroupsPolicy:
                            type: string
                          sysctls:
                            items:
                              properties:
                                name:
                                  type: string
                                value:
                                  type: string
                              required:
                              - name
                              - value
                              type: object
                            type: array
                          windowsOptions:
                            properties:
                              gmsaCredentialSpec:
                                type: string
                              gmsaCredentialSpecName:
                                type: string
                              hostProcess:
                                type: boolean
                              runAsUserName:
                                type: string
                            type: object
                        type: object
                      tolerations:
                        description: |-
                          Tolerations. By default, Pods that serve clients are evicted from an unreachable Kubernetes node after 10 seconds, and Pods with a
                          volume after 5 minutes. To change this, tolerate `node.kubernetes.io/not-ready` and `node.kubernetes.io/unreachable`.
                        items:
                          description: >-
                            The pod this Toleration is attached to tolerates any taint that matches the
                            triple <key,value,effect> using the matching operator <operator>.
                          properties:
                            effect:
                              type: string
                            key:
                              type: string
                            operator:
                              type: string
                            tolerationSeconds:
                              format: int64
                              type: integer
                            value:
                              type: string
                          type: object
                        type: array
                      topologySpreadConstraints:
                        description: >-
                          Topology spread constraints. By default, Pods are spread over zones and
                          Kubernetes nodes on a best-effort basis.
                        items:
                          description: >-
                            TopologySpreadConstraint specifies how to spread matching pods among the given
                            topology.
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            maxSkew:
                              format: int32
                              type: integer
                            minDomains:
                              format: int32
                              type: integer
                            nodeAffinityPolicy:
                              type: string
                            nodeTaintsPolicy:
                              type: string
                            topologyKey:
                              type: string
                            whenUnsatisfiable:
                              type: string
                          required:
                          - maxSkew
                          - topologyKey
                          - whenUnsatisfiable
                          type: object
                        type: array
                    type: object
                  replicas:
                    default: 3
                    description: |-
                      Number of index nodes: 1, 3 or 5. Three nodes tolerate the loss of one node, five nodes the loss of two. The operator adds and
                      removes them one at a time. On `storage.claim`, there is always one.
                    format: int32
                    type: integer
                  volume:
                    default:
                      size: 10Gi
                    description: The volume of each index node.
                    properties:
                      size:
                        default: 10Gi
                        description: >-
                          Size of the volume. It can be increased if the storage class allows volume
                          expansion, but never decreased.
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "the size of a volume is a quantity such as 10Gi, and at least 512Mi: the registry rejects writes when less than 256Mi are free"
                          rule: "isQuantity(string(self)) ? quantity(string(self)).compareTo(quantity('512Mi')) >= 0 : type(self) == string && self.matches('^(?i)[0-9]+ *[mgt](i|b|ib)$')"
                      storageClassName:
                        description: >-
                          Storage class of new volumes. Defaults to the default class of the cluster.
                          Existing volumes keep their class.
                        minLength: 1
                        type: string
                    type: object
                type: object
                x-kubernetes-validations:
                - fieldPath: .replicas
                  message: "an index has 1, 3 or 5 nodes: an even number does not tolerate more failures than one node fewer"
                  rule: self.replicas in [1, 3, 5]
              mirrors:
                description: >-
                  Mirrors of other registries, such as Docker Hub. Their images are downloaded
                  once and then served from this registry.
                items:
                  description: >-
                    A pull-through cache of another registry. Durations are written as `90s`, `5m`,
                    `7d` or `forever`.
                  properties:
                    aliases:
                      description: Other names of the upstream in image names, such as `registry.example.com:5000`.
                      items:
                        type: string
                      type: array
                    bytes:
                      description: The most bytes to store, such as `500Gi`. Defaults to no limit.
                      nullable: true
                      type: string
                    credentialsSecret:
                      description: |-
                        A Secret with the accounts of the upstream in the key `.dockerconfigjson`. If it has the type of a pull secret, it needs the label
                        `roadstead.dev/upstream-credentials=true`.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                      type: string
                    deltas:
                      description: "Whether an upstream that is a Roadstead sends only what has changed in a layer. Defaults to `auto`: it does on a slow link."
                      enum:
                      - auto
                      - always
                      - never
                      - Auto
                      - Always
                      - Never
                      type: string
                    fresh:
                      description: How long a tag is served without a check at the upstream. Defaults to `5m`.
                      type: string
                    from:
                      description: |-
                        Addresses of the upstream, in the order in which they are tried. Defaults to the name. With `[]`, the mirror has no upstream, and
                        clients push its content.
                      items:
                        description: An address of an upstream.
                        properties:
                          ca:
                            description: CA certificates to trust, in PEM.
                            type: string
                          public:
                            default: false
                            description: Allows anonymous clients to pull what only the account sees.
                            type: boolean
                          realms:
                            description: Other hosts whose token service may get the credentials.
                            items:
                              type: string
                            type: array
                          url:
                            description: "`https://host`. A path is the prefix of the repositories, unless it contains `/v2`."
                            type: string
                        required:
                        - url
                        type: object
                      maxItems: 16
                      type: array
                    hosts:
                      description: >-
                        Host names of this registry that serve only this mirror. The certificate must
                        be valid for them.
                      items:
                        type: string
                      type: array
                    name:
                      description: "The first part of the names of its repositories: usually the host name of the upstream, such as `docker.io`."
                      maxLength: 128
                      minLength: 1
                      type: string
                    repositories:
                      description: >-
                        Patterns of the repositories that are mirrored, such as `library/*`. Defaults
                        to all.
                      items:
                        type: string
                      type: array
                    routes:
                      description: >-
                        Makes it a group, which has only `hosts` besides. The first route that matches
                        a name decides which repository answers.
                      items:
                        description: Where a group finds some repositories.
                        properties:
                          into:
                            description: >-
                              The prefix that these names get, such as the name of a mirror. By default they
                              stay.
                            nullable: true
                            type: string
                          repositories:
                            description: Patterns of the names that clients use, such as `library/*`.
                            items:
                              type: string
                            type: array
                        required:
                        - repositories
                        type: object
                      type: array
                    stale:
                      description: >-
                        How long after `fresh` a tag is still served if the upstream fails. Defaults to
                        `forever`.
                      nullable: true
                      type: string
                    tags:
                      description: Exceptions from `fresh`. The first match counts.
                      items:
                        description: How long some tags are served without a check.
                        properties:
                          fresh:
                            description: How long these tags are served without a check.
                            type: string
                          pattern:
                            description: A tag in which `*` matches any characters.
                            type: string
                          repositories:
                            description: Patterns of repositories. Defaults to all.
                            items:
                              type: string
                            type: array
                        required:
                        - fresh
                        - pattern
                        type: object
                      type: array
                    unused:
                      description: How long an image is retained without a pull. Defaults to `30d`.
                      nullable: true
                      type: string
                    vanished:
                      description: |-
                        What happens to a tag that the upstream has deleted: `keep` serves it with a warning, and `follow` deletes it. `recent` keeps it only
                        if the upstream still had it two weeks after the mirror first saw its image. Defaults to `recent` for a new mirror; an existing one keeps its value.
                      enum:
                      - keep
                      - follow
                      - recent
                      - Keep
                      - Follow
                      - Recent
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 100
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              networkPolicy:
                default:
                  enabled: true
                description: Restricts the incoming traffic of the Pods to what they need.
                properties:
                  enabled:
                    default: true
                    description: Creates a NetworkPolicy for each group of Pods.
                    type: boolean
                  metricsNamespaces:
                    description: |-
                      Namespaces whose Pods may read the port for health and metrics, which has no login. The operator and the namespace of the Registry
                      always may. Defaults to `monitoring` and `openshift-user-workload-monitoring`. A Registry whose port is open to all namespaces stays
                      so until you set this field.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 100
                    type: array
                type: object
              nodes:
                description: >-
                  Configures the container runtimes of the Kubernetes nodes to pull from this
                  registry.
                properties:
                  certsDirectory:
                    default: /etc/containerd/certs.d
                    description: >-
                      The `certs.d` directory of the container runtime on the Kubernetes nodes. For
                      CRI-O it is `/etc/containers/certs.d`.
                    pattern: ^/[-._/a-zA-Z0-9]*/certs\.d$
                    type: string
                  mirrors:
                    description: |-
                      Registries whose images the Kubernetes nodes pull through this one, such as `docker.io`. Each must be in `spec.mirrors`, and in
                      `nodes.mirrors` of the chart. If this registry fails, nodes pull from the upstream.
                    items:
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?(:[0-9]+)?$
                      type: string
                    maxItems: 100
                    type: array
                  peers:
                    description: |-
                      A peer-to-peer engine that you have installed on the Kubernetes nodes, with its default port. containerd asks it first for the
                      layers of this registry and of `mirrors`. The engine serves what it has without checking this registry's policies. Remove this field
                      before you uninstall the engine.
                    enum:
                    - Spegel
                    - Dragonfly
                    type: string
                  trust:
                    default: false
                    description: |-
                      Writes the directory `certs.d/<hostname>/` on each Kubernetes node. It directs the container runtime to this registry and makes it
                      trust the registry's CA. The chart must be installed with `nodes.enabled`.
                    type: boolean
                type: object
                x-kubernetes-validations:
                - message: "nodes.peers needs nodes.trust: set it to true, or remove nodes.peers"
                  rule: "!has(self.peers) || self.trust"
                - message: "nodes.peers works only with containerd: remove it for CRI-O"
                  rule: "!has(self.peers) || self.certsDirectory != '/etc/containers/certs.d'"
              paused:
                default: false
                description: Stops all changes by the operator. It continues to update the status.
                type: boolean
              pods:
                default: {}
                description: Scheduling, resources and metadata of the Pods that serve clients.
                properties:
                  affinity:
                    description: >-
                      Affinity rules. Unless you set `podAntiAffinity`, Pods of the same kind prefer
                      different Kubernetes nodes.
                    properties:
                      nodeAffinity:
                        description: Describes node affinity scheduling rules for the pod.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: >-
                          Describes pod affinity scheduling rules (e.g. co-locate this pod in the same
                          node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                      podAntiAffinity:
                        description: >-
                          Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in
                          the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional annotations.
                    type: object
                  containerSecurityContext:
                    description: >-
                      Overrides fields of the container's security context, as far as the Pod
                      Security Standard `restricted` allows.
                    properties:
                      allowPrivilegeEscalation:
                        description: "AllowPrivilegeEscalation controls whether a process can gain more privileges than its parent process. This bool directly controls if the no_new_privs flag will be set on the container process. AllowPrivilegeEscalation is true always when the container is: 1) run as Privileged 2) has CAP_SYS_ADMIN Note that this field cannot be set when spec.os.name is windows."
                        type: boolean
                      appArmorProfile:
                        description: >-
                          appArmorProfile is the AppArmor options to use by this container. If set, this
                          profile overrides the pod's appArmorProfile. Note that this field cannot be set
                          when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      capabilities:
                        description: >-
                          The capabilities to add/drop when running containers. Defaults to the default
                          set of capabilities granted by the container runtime. Note that this field cannot
                          be set when spec.os.name is windows.
                        properties:
                          add:
                            items:
                              type: string
                            type: array
                          drop:
                            items:
                              type: string
                            type: array
                        type: object
                      privileged:
                        description: >-
                          Run container in privileged mode. Processes in privileged containers are
                          essentially equivalent to root on the host. Defaults to false. Note that this field
                          cannot be set when spec.os.name is windows.
                        type: boolean
                      procMount:
                        description: >-
                          procMount denotes the type of proc mount to use for the containers. The default
                          value is Default which uses the container runtime defaults for readonly paths
                          and masked paths. This requires the ProcMountType feature flag to be enabled. Note
                          that this field cannot be set when spec.os.name is windows.
                        type: string
                      readOnlyRootFilesystem:
                        description: >-
                          Whether this container has a read-only root filesystem. Default is false. Note
                          that this field cannot be set when spec.os.name is windows.
                        type: boolean
                      runAsGroup:
                        description: >-
                          The GID to run the entrypoint of the container process. Uses runtime default if
                          unset. May also be set in PodSecurityContext.  If set in both SecurityContext
                          and PodSecurityContext, the value specified in SecurityContext takes precedence.
                          Note that this field cannot be set when spec.os.name is windows.
                        format: int64
                        type: integer
                      runAsNonRoot:
                        description: >-
                          Indicates that the container must run as a non-root user. If true, the Kubelet
                          will validate the image at runtime to ensure that it does not run as UID 0 (root)
                          and fail to start the container if it does. If unset or false, no such
                          validation will be performed. May also be set in PodSecurityContext.  If set in both
                          SecurityContext and PodSecurityContext, the value specified in SecurityContext takes
                          precedence.
                        type: boolean
                      runAsUser:
                        description: >-
                          The UID to run the entrypoint of the container process. Defaults to user
                          specified in image metadata if unspecified. May also be set in PodSecurityContext.  If
                          set in both SecurityContext and PodSecurityContext, the value specified in
                          SecurityContext takes precedence. Note that this field cannot be set when spec.os.name
                          is windows.
                        format: int64
                        type: integer
                      seLinuxOptions:
                        description: >-
                          The SELinux context to be applied to the container. If unspecified, the
                          container runtime will allocate a random SELinux context for each container.  May also
                          be set in PodSecurityContext.  If set in both SecurityContext and
                          PodSecurityContext, the value specified in SecurityContext takes precedence. Note that this field
                          cannot be set when spec.os.name is windows.
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        description: >-
                          The seccomp options to use by this container. If seccomp options are provided
                          at both the pod & container level, the container options override the pod options.
                          Note that this field cannot be set when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      windowsOptions:
                        description: >-
                          The Windows specific settings applied to all containers. If unspecified, the
                          options from the PodSecurityContext will be used. If set in both SecurityContext
                          and PodSecurityContext, the value specified in SecurityContext takes precedence.
                          Note that this field cannot be set when spec.os.name is linux.
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  imagePullSecrets:
                    description: Secrets for pulling the container image of the Pods.
                    items:
                      description: >-
                        LocalObjectReference contains enough information to let you locate the
                        referenced object inside the same namespace.
                      properties:
                        name:
                          description: "Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names"
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional labels.
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Labels that a Kubernetes node must have to run these Pods.
                    type: object
                  priorityClassName:
                    description: Name of the PriorityClass.
                    type: string
                  resources:
                    description: CPU and memory requests and limits of the container.
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          description: |-
                            Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.

                            The serialization format is:

                            ``` <quantity>        ::= <signedNumber><suffix>

                            	(Note that <suffix> may be empty, from the "" case in <decimalSI>.)

                            <digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= "+" | "-" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei

                            	(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)

                            <decimalSI>       ::= m | "" | k | M | G | T | P | E

                            	(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)

                            <decimalExponent> ::= "e" <signedNumber> | "E" <signedNumber> ```

                            No matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.

                            When a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.

                            Before serializing, Quantity will be put in "canonical form". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:

                            - No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.

                            The sign will be omitted unless the number is negative.

                            Examples:

                            - 1.5 will be serialized as "1500m" - 1.5Gi will be serialized as "1536Mi"

                            Note that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.

                            Non-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)

                            This format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation.
                          x-kubernetes-int-or-string: true
                        description: "Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                      requests:
                        additionalProperties:
                          description: |-
                            Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.

                            The serialization format is:

                            ``` <quantity>        ::= <signedNumber><suffix>

                            	(Note that <suffix> may be empty, from the "" case in <decimalSI>.)

                            <digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= "+" | "-" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei

                            	(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)

                            <decimalSI>       ::= m | "" | k | M | G | T | P | E

                            	(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)

                            <decimalExponent> ::= "e" <signedNumber> | "E" <signedNumber> ```

                            No matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.

                            When a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.

                            Before serializing, Quantity will be put in "canonical form". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:

                            - No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.

                            The sign will be omitted unless the number is negative.

                            Examples:

                            - 1.5 will be serialized as "1500m" - 1.5Gi will be serialized as "1536Mi"

                            Note that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.

                            Non-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)

                            This format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation.
                          x-kubernetes-int-or-string: true
                        description: "Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                    type: object
                  securityContext:
                    description: >-
                      Overrides fields of the Pod's security context, as far as the Pod Security
                      Standard `restricted` allows.
                    properties:
                      appArmorProfile:
                        description: >-
                          appArmorProfile is the AppArmor options to use by the containers in this pod.
                          Note that this field cannot be set when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      fsGroup:
                        description: |-
                          A special supplemental group that applies to all containers in a pod. Some volume types allow the Kubelet to change the ownership of that volume to be owned by the pod:

                          1. The owning GID will be the FSGroup 2. The setgid bit is set (new files created in the volume will be owned by FSGroup) 3. The permission bits are OR'd with rw-rw----

                          If unset, the Kubelet will not modify the ownership and permissions of any volume. Note that this field cannot be set when spec.os.name is windows.
                        format: int64
                        type: integer
                      fsGroupChangePolicy:
                        description: "fsGroupChangePolicy defines behavior of changing ownership and permission of the volume before being exposed inside Pod. This field will only apply to volume types which support fsGroup based ownership(and permissions). It will have no effect on ephemeral volume types such as: secret, configmaps and emptydir. Valid values are \"OnRootMismatch\" and \"Always\". If not specified, \"Always\" is used. Note that this field cannot be set when spec.os.name is windows."
                        type: string
                      runAsGroup:
                        description: >-
                          The GID to run the entrypoint of the container process. Uses runtime default if
                          unset. May also be set in SecurityContext.  If set in both SecurityContext and
                          PodSecurityContext, the value specified in SecurityContext takes precedence for
                          that container. Note that this field cannot be set when spec.os.name is windows.
                        format: int64
                        type: integer
                      runAsNonRoot:
                        description: >-
                          Indicates that the container must run as a non-root user. If true, the Kubelet
                          will validate the image at runtime to ensure that it does not run as UID 0 (root)
                          and fail to start the container if it does. If unset or false, no such
                          validation will be performed. May also be set in SecurityContext.  If set in both
                          SecurityContext and PodSecurityContext, the value specified in SecurityContext takes
                          precedence.
                        type: boolean
                      runAsUser:
                        description: >-
                          The UID to run the entrypoint of the container process. Defaults to user
                          specified in image metadata if unspecified. May also be set in SecurityContext.  If set
                          in both SecurityContext and PodSecurityContext, the value specified in
                          SecurityContext takes precedence for that container. Note that this field cannot be set
                          when spec.os.name is windows.
                        format: int64
                        type: integer
                      seLinuxChangePolicy:
                        description: |-
                          seLinuxChangePolicy defines how the container's SELinux label is applied to all volumes used by the Pod. It has no effect on nodes that do not support SELinux or to volumes does not support SELinux. Valid values are "MountOption" and "Recursive".

                          "Recursive" means relabeling of all files on all Pod volumes by the container runtime. This may be slow for large volumes, but allows mixing privileged and unprivileged Pods sharing the same volume on the same node.

                          "MountOption" mounts all eligible Pod volumes with `-o context` mount option. This requires all Pods that share the same volume to use the same SELinux label. It is not possible to share the same volume among privileged and unprivileged Pods. Eligible volumes are in-tree FibreChannel and iSCSI volumes, and all CSI volumes whose CSI driver announces SELinux support by setting spec.seLinuxMount: true in their CSIDriver instance. Other volumes are always re-labelled recursively. "MountOption" value is allowed only when SELinuxMount feature gate is enabled.

                          If not specified and SELinuxMount feature gate is enabled, "MountOption" is used. If not specified and SELinuxMount feature gate is disabled, "MountOption" is used for ReadWriteOncePod volumes and "Recursive" for all other volumes.

                          This field affects only Pods that have SELinux label set, either in PodSecurityContext or in SecurityContext of all containers.

                          All Pods that use the same volume should use the same seLinuxChangePolicy, otherwise some pods can get stuck in ContainerCreating state. Note that this field cannot be set when spec.os.name is windows.
                        type: string
                      seLinuxOptions:
                        description: >-
                          The SELinux context to be applied to all containers. If unspecified, the
                          container runtime will allocate a random SELinux context for each container.  May also
                          be set in SecurityContext.  If set in both SecurityContext and
                          PodSecurityContext, the value specified in SecurityContext takes precedence for that container.
                          Note that this field cannot be set when spec.os.name is windows.
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        description: >-
                          The seccomp options to use by the containers in this pod. Note that this field
                          cannot be set when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      supplementalGroups:
                        description: >-
                          A list of groups applied to the first process run in each container, in
                          addition to the container's primary GID and fsGroup (if specified).  If the
                          SupplementalGroupsPolicy feature is enabled, the supplementalGroupsPolicy field determines
                          whether these are in addition to or instead of any group memberships defined in the
                          container image. If unspecified, no additional groups are added, though group
                          memberships defined in the container image may still be used, depending on the
                          supplementalGroupsPolicy field. Note that this field cannot be set when spec.os.name
                          is windows.
                        items:
                          format: int64
                          type: integer
                        type: array
                      supplementalGroupsPolicy:
                        description: >-
                          Defines how supplemental groups of the first container processes are
                          calculated. Valid values are "Merge" and "Strict". If not specified, "Merge" is used.
                          (Alpha) Using the field requires the SupplementalGroupsPolicy feature gate to be
                          enabled and the container runtime must implement support for this feature. Note that
                          this field cannot be set when spec.os.name is windows.
                        type: string
                      sysctls:
                        description: >-
                          Sysctls hold a list of namespaced sysctls used for the pod. Pods with
                          unsupported sysctls (by the container runtime) might fail to launch. Note that this field
                          cannot be set when spec.os.name is windows.
                        items:
                          description: Sysctl defines a kernel parameter to be set
                          properties:
                            name:
                              type: string
                            value:
                              type: string
                          required:
                          - name
                          - value
                          type: object
                        type: array
                      windowsOptions:
                        description: >-
                          The Windows specific settings applied to all containers. If unspecified, the
                          options within a container's SecurityContext will be used. If set in both
                          SecurityContext and PodSecurityContext, the value specified in SecurityContext takes
                          precedence. Note that this field cannot be set when spec.os.name is linux.
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  tolerations:
                    description: |-
                      Tolerations. By default, Pods that serve clients are evicted from an unreachable Kubernetes node after 10 seconds, and Pods with a
                      volume after 5 minutes. To change this, tolerate `node.kubernetes.io/not-ready` and `node.kubernetes.io/unreachable`.
                    items:
                      description: >-
                        The pod this Toleration is attached to tolerates any taint that matches the
                        triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: >-
                            Effect indicates the taint effect to match. Empty means match all taint
                            effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          type: string
                        key:
                          description: >-
                            Key is the taint key that the toleration applies to. Empty means match all
                            taint keys. If the key is empty, operator must be Exists; this combination means to
                            match all values and all keys.
                          type: string
                        operator:
                          description: >-
                            Operator represents a key's relationship to the value. Valid operators are
                            Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                            that a pod can tolerate all taints of a particular category.
                          type: string
                        tolerationSeconds:
                          description: >-
                            TolerationSeconds represents the period of time the toleration (which must be
                            of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                            default, it is not set, which means tolerate the taint forever (do not evict). Zero
                            and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: >-
                            Value is the taint value the toleration matches to. If the operator is Exists,
                            the value should be empty, otherwise just a regular string.
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: >-
                      Topology spread constraints. By default, Pods are spread over zones and
                      Kubernetes nodes on a best-effort basis.
                    items:
                      description: >-
                        TopologySpreadConstraint specifies how to spread matching pods among the given
                        topology.
                      properties:
                        labelSelector:
                          description: >-
                            LabelSelector is used to find matching pods. Pods that match this label
                            selector are counted to determine the number of pods in their corresponding topology
                            domain.
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        matchLabelKeys:
                          description: |-
                            MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                            This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                          items:
                            type: string
                          type: array
                        maxSkew:
                          description: "MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It's a required field. Default value is 1 and 0 is not allowed."
                          format: int32
                          type: integer
                        minDomains:
                          description: |-
                            MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                            For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                            If this value is nil, the behavior is equivalent to the Honor policy.
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                            If this value is nil, the behavior is equivalent to the Ignore policy.
                          type: string
                        topologyKey:
                          description: >-
                            TopologyKey is the key of node labels. Nodes that have a label with this key
                            and identical values are considered to be in the same topology. We consider each
                            <key, value> as a "bucket", and try to put balanced number of pods into each
                            bucket. We define a domain as a particular instance of a topology. Also, we define an
                            eligible domain as a domain whose nodes meet the requirements of
                            nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each
                            Node is a domain of that topology. And, if TopologyKey is
                            "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                          type: string
                        whenUnsatisfiable:
                          description: |-
                            WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                              but giving higher precedence to topologies that would help reduce the
                              skew.
                            A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    type: array
                type: object
              replicas:
                default: 2
                description: >-
                  Number of Pods that serve clients. They are stateless. `kubectl scale` changes
                  this field. On `storage.claim`, there is always one.
                format: int32
                maximum: 500
                minimum: 1
                type: integer
              scanning:
                description: >-
                  Runs Pods that scan the images for vulnerabilities with Trivy. The condition
                  `Scanning` reports on them.
                properties:
                  affinity:
                    description: >-
                      Affinity rules. Unless you set `podAntiAffinity`, Pods of the same kind prefer
                      different Kubernetes nodes.
                    properties:
                      nodeAffinity:
                        description: Describes node affinity scheduling rules for the pod.
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                  type: object
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                        type: object
                      podAffinity:
                        description: >-
                          Describes pod affinity scheduling rules (e.g. co-locate this pod in the same
                          node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                      podAntiAffinity:
                        description: >-
                          Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in
                          the same node, zone, etc. as some other pod(s)).
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            type: array
                        type: object
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional annotations.
                    type: object
                  containerSecurityContext:
                    description: >-
                      Overrides fields of the container's security context, as far as the Pod
                      Security Standard `restricted` allows.
                    properties:
                      allowPrivilegeEscalation:
                        description: "AllowPrivilegeEscalation controls whether a process can gain more privileges than its parent process. This bool directly controls if the no_new_privs flag will be set on the container process. AllowPrivilegeEscalation is true always when the container is: 1) run as Privileged 2) has CAP_SYS_ADMIN Note that this field cannot be set when spec.os.name is windows."
                        type: boolean
                      appArmorProfile:
                        description: >-
                          appArmorProfile is the AppArmor options to use by this container. If set, this
                          profile overrides the pod's appArmorProfile. Note that this field cannot be set
                          when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      capabilities:
                        description: >-
                          The capabilities to add/drop when running containers. Defaults to the default
                          set of capabilities granted by the container runtime. Note that this field cannot
                          be set when spec.os.name is windows.
                        properties:
                          add:
                            items:
                              type: string
                            type: array
                          drop:
                            items:
                              type: string
                            type: array
                        type: object
                      privileged:
                        description: >-
                          Run container in privileged mode. Processes in privileged containers are
                          essentially equivalent to root on the host. Defaults to false. Note that this field
                          cannot be set when spec.os.name is windows.
                        type: boolean
                      procMount:
                        description: >-
                          procMount denotes the type of proc mount to use for the containers. The default
                          value is Default which uses the container runtime defaults for readonly paths
                          and masked paths. This requires the ProcMountType feature flag to be enabled. Note
                          that this field cannot be set when spec.os.name is windows.
                        type: string
                      readOnlyRootFilesystem:
                        description: >-
                          Whether this container has a read-only root filesystem. Default is false. Note
                          that this field cannot be set when spec.os.name is windows.
                        type: boolean
                      runAsGroup:
                        description: >-
                          The GID to run the entrypoint of the container process. Uses runtime default if
                          unset. May also be set in PodSecurityContext.  If set in both SecurityContext
                          and PodSecurityContext, the value specified in SecurityContext takes precedence.
                          Note that this field cannot be set when spec.os.name is windows.
                        format: int64
                        type: integer
                      runAsNonRoot:
                        description: >-
                          Indicates that the container must run as a non-root user. If true, the Kubelet
                          will validate the image at runtime to ensure that it does not run as UID 0 (root)
                          and fail to start the container if it does. If unset or false, no such
                          validation will be performed. May also be set in PodSecurityContext.  If set in both
                          SecurityContext and PodSecurityContext, the value specified in SecurityContext takes
                          precedence.
                        type: boolean
                      runAsUser:
                        description: >-
                          The UID to run the entrypoint of the container process. Defaults to user
                          specified in image metadata if unspecified. May also be set in PodSecurityContext.  If
                          set in both SecurityContext and PodSecurityContext, the value specified in
                          SecurityContext takes precedence. Note that this field cannot be set when spec.os.name
                          is windows.
                        format: int64
                        type: integer
                      seLinuxOptions:
                        description: >-
                          The SELinux context to be applied to the container. If unspecified, the
                          container runtime will allocate a random SELinux context for each container.  May also
                          be set in PodSecurityContext.  If set in both SecurityContext and
                          PodSecurityContext, the value specified in SecurityContext takes precedence. Note that this field
                          cannot be set when spec.os.name is windows.
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        description: >-
                          The seccomp options to use by this container. If seccomp options are provided
                          at both the pod & container level, the container options override the pod options.
                          Note that this field cannot be set when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      windowsOptions:
                        description: >-
                          The Windows specific settings applied to all containers. If unspecified, the
                          options from the PodSecurityContext will be used. If set in both SecurityContext
                          and PodSecurityContext, the value specified in SecurityContext takes precedence.
                          Note that this field cannot be set when spec.os.name is linux.
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  database:
                    description: |-
                      Trivy's database of advisories, as a repository and tag of this registry. Defaults to `ghcr.io/aquasecurity/trivy-db:2`, which
                      needs `ghcr.io` in `mirrors`. If that fails or is absent, mirrors of `mirror.gcr.io`, `public.ecr.aws` and `docker.io` are tried.
                    minLength: 1
                    type: string
                  diskSize:
                    default: 10Gi
                    description: |-
                      Size of the `emptyDir` of each Pod, for both databases and the files of one image. At least 64Mi. Each Pod requests as much
                      `ephemeral-storage`, unless `resources` names that.
                    x-kubernetes-int-or-string: true
                  image:
                    description: |-
                      Container image with `trivy` in its `PATH`. Pin it by digest: it can read all images, and images of Trivy have been published
                      with code that steals credentials (CVE-2026-33634).
                    minLength: 1
                    type: string
                  imagePullSecrets:
                    description: Secrets for pulling the container image of the Pods.
                    items:
                      description: >-
                        LocalObjectReference contains enough information to let you locate the
                        referenced object inside the same namespace.
                      properties:
                        name:
                          description: "Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names"
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  interval:
                    default: 1h
                    description: How often a scanner looks for new databases.
                    type: string
                  javaDatabase:
                    description: |-
                      Trivy's database of Java artifacts, which is fetched for the first image with a JAR. Defaults to
                      `ghcr.io/aquasecurity/trivy-java-db:1`.
                    minLength: 1
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional labels.
                    type: object
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Labels that a Kubernetes node must have to run these Pods.
                    type: object
                  priorityClassName:
                    description: Name of the PriorityClass.
                    type: string
                  replicas:
                    default: 1
                    description: Number of Pods. Each scans one image at a time.
                    format: int32
                    maximum: 50
                    minimum: 1
                    type: integer
                  resources:
                    description: CPU and memory requests and limits of the container.
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims, that are used by this container.

                          This is an alpha field and requires enabling the DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                      limits:
                        additionalProperties:
                          description: |-
                            Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.

                            The serialization format is:

                            ``` <quantity>        ::= <signedNumber><suffix>

                            	(Note that <suffix> may be empty, from the "" case in <decimalSI>.)

                            <digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= "+" | "-" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei

                            	(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)

                            <decimalSI>       ::= m | "" | k | M | G | T | P | E

                            	(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)

                            <decimalExponent> ::= "e" <signedNumber> | "E" <signedNumber> ```

                            No matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.

                            When a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.

                            Before serializing, Quantity will be put in "canonical form". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:

                            - No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.

                            The sign will be omitted unless the number is negative.

                            Examples:

                            - 1.5 will be serialized as "1500m" - 1.5Gi will be serialized as "1536Mi"

                            Note that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.

                            Non-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)

                            This format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation.
                          x-kubernetes-int-or-string: true
                        description: "Limits describes the maximum amount of compute resources allowed. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                      requests:
                        additionalProperties:
                          description: |-
                            Quantity is a fixed-point representation of a number. It provides convenient marshaling/unmarshaling in JSON and YAML, in addition to String() and AsInt64() accessors.

                            The serialization format is:

                            ``` <quantity>        ::= <signedNumber><suffix>

                            	(Note that <suffix> may be empty, from the "" case in <decimalSI>.)

                            <digit>           ::= 0 | 1 | ... | 9 <digits>          ::= <digit> | <digit><digits> <number>          ::= <digits> | <digits>.<digits> | <digits>. | .<digits> <sign>            ::= "+" | "-" <signedNumber>    ::= <number> | <sign><number> <suffix>          ::= <binarySI> | <decimalExponent> | <decimalSI> <binarySI>        ::= Ki | Mi | Gi | Ti | Pi | Ei

                            	(International System of units; See: http://physics.nist.gov/cuu/Units/binary.html)

                            <decimalSI>       ::= m | "" | k | M | G | T | P | E

                            	(Note that 1024 = 1Ki but 1000 = 1k; I didn't choose the capitalization.)

                            <decimalExponent> ::= "e" <signedNumber> | "E" <signedNumber> ```

                            No matter which of the three exponent forms is used, no quantity may represent a number greater than 2^63-1 in magnitude, nor may it have more than 3 decimal places. Numbers larger or more precise will be capped or rounded up. (E.g.: 0.1m will rounded up to 1m.) This may be extended in the future if we require larger or smaller quantities.

                            When a Quantity is parsed from a string, it will remember the type of suffix it had, and will use the same type again when it is serialized.

                            Before serializing, Quantity will be put in "canonical form". This means that Exponent/suffix will be adjusted up or down (with a corresponding increase or decrease in Mantissa) such that:

                            - No precision is lost - No fractional digits will be emitted - The exponent (or suffix) is as large as possible.

                            The sign will be omitted unless the number is negative.

                            Examples:

                            - 1.5 will be serialized as "1500m" - 1.5Gi will be serialized as "1536Mi"

                            Note that the quantity will NEVER be internally represented by a floating point number. That is the whole point of this exercise.

                            Non-canonical values will still parse as long as they are well formed, but will be re-emitted in their canonical form. (So always use canonical form, or don't diff.)

                            This format is intended to make it difficult to use these numbers without writing some sort of special handling code in the hopes that that will cause implementors to also use a fixed point implementation.
                          x-kubernetes-int-or-string: true
                        description: "Requests describes the minimum amount of compute resources required. If Requests is omitted for a container, it defaults to Limits if that is explicitly specified, otherwise to an implementation-defined value. Requests cannot exceed Limits. More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/"
                        type: object
                    type: object
                  securityContext:
                    description: >-
                      Overrides fields of the Pod's security context, as far as the Pod Security
                      Standard `restricted` allows.
                    properties:
                      appArmorProfile:
                        description: >-
                          appArmorProfile is the AppArmor options to use by the containers in this pod.
                          Note that this field cannot be set when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      fsGroup:
                        description: |-
                          A special supplemental group that applies to all containers in a pod. Some volume types allow the Kubelet to change the ownership of that volume to be owned by the pod:

                          1. The owning GID will be the FSGroup 2. The setgid bit is set (new files created in the volume will be owned by FSGroup) 3. The permission bits are OR'd with rw-rw----

                          If unset, the Kubelet will not modify the ownership and permissions of any volume. Note that this field cannot be set when spec.os.name is windows.
                        format: int64
                        type: integer
                      fsGroupChangePolicy:
                        description: "fsGroupChangePolicy defines behavior of changing ownership and permission of the volume before being exposed inside Pod. This field will only apply to volume types which support fsGroup based ownership(and permissions). It will have no effect on ephemeral volume types such as: secret, configmaps and emptydir. Valid values are \"OnRootMismatch\" and \"Always\". If not specified, \"Always\" is used. Note that this field cannot be set when spec.os.name is windows."
                        type: string
                      runAsGroup:
                        description: >-
                          The GID to run the entrypoint of the container process. Uses runtime default if
                          unset. May also be set in SecurityContext.  If set in both SecurityContext and
                          PodSecurityContext, the value specified in SecurityContext takes precedence for
                          that container. Note that this field cannot be set when spec.os.name is windows.
                        format: int64
                        type: integer
                      runAsNonRoot:
                        description: >-
                          Indicates that the container must run as a non-root user. If true, the Kubelet
                          will validate the image at runtime to ensure that it does not run as UID 0 (root)
                          and fail to start the container if it does. If unset or false, no such
                          validation will be performed. May also be set in SecurityContext.  If set in both
                          SecurityContext and PodSecurityContext, the value specified in SecurityContext takes
                          precedence.
                        type: boolean
                      runAsUser:
                        description: >-
                          The UID to run the entrypoint of the container process. Defaults to user
                          specified in image metadata if unspecified. May also be set in SecurityContext.  If set
                          in both SecurityContext and PodSecurityContext, the value specified in
                          SecurityContext takes precedence for that container. Note that this field cannot be set
                          when spec.os.name is windows.
                        format: int64
                        type: integer
                      seLinuxChangePolicy:
                        description: |-
                          seLinuxChangePolicy defines how the container's SELinux label is applied to all volumes used by the Pod. It has no effect on nodes that do not support SELinux or to volumes does not support SELinux. Valid values are "MountOption" and "Recursive".

                          "Recursive" means relabeling of all files on all Pod volumes by the container runtime. This may be slow for large volumes, but allows mixing privileged and unprivileged Pods sharing the same volume on the same node.

                          "MountOption" mounts all eligible Pod volumes with `-o context` mount option. This requires all Pods that share the same volume to use the same SELinux label. It is not possible to share the same volume among privileged and unprivileged Pods. Eligible volumes are in-tree FibreChannel and iSCSI volumes, and all CSI volumes whose CSI driver announces SELinux support by setting spec.seLinuxMount: true in their CSIDriver instance. Other volumes are always re-labelled recursively. "MountOption" value is allowed only when SELinuxMount feature gate is enabled.

                          If not specified and SELinuxMount feature gate is enabled, "MountOption" is used. If not specified and SELinuxMount feature gate is disabled, "MountOption" is used for ReadWriteOncePod volumes and "Recursive" for all other volumes.

                          This field affects only Pods that have SELinux label set, either in PodSecurityContext or in SecurityContext of all containers.

                          All Pods that use the same volume should use the same seLinuxChangePolicy, otherwise some pods can get stuck in ContainerCreating state. Note that this field cannot be set when spec.os.name is windows.
                        type: string
                      seLinuxOptions:
                        description: >-
                          The SELinux context to be applied to all containers. If unspecified, the
                          container runtime will allocate a random SELinux context for each container.  May also
                          be set in SecurityContext.  If set in both SecurityContext and
                          PodSecurityContext, the value specified in SecurityContext takes precedence for that container.
                          Note that this field cannot be set when spec.os.name is windows.
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                      seccompProfile:
                        description: >-
                          The seccomp options to use by the containers in this pod. Note that this field
                          cannot be set when spec.os.name is windows.
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                      supplementalGroups:
                        description: >-
                          A list of groups applied to the first process run in each container, in
                          addition to the container's primary GID and fsGroup (if specified).  If the
                          SupplementalGroupsPolicy feature is enabled, the supplementalGroupsPolicy field determines
                          whether these are in addition to or instead of any group memberships defined in the
                          container image. If unspecified, no additional groups are added, though group
                          memberships defined in the container image may still be used, depending on the
                          supplementalGroupsPolicy field. Note that this field cannot be set when spec.os.name
                          is windows.
                        items:
                          format: int64
                          type: integer
                        type: array
                      supplementalGroupsPolicy:
                        description: >-
                          Defines how supplemental groups of the first container processes are
                          calculated. Valid values are "Merge" and "Strict". If not specified, "Merge" is used.
                          (Alpha) Using the field requires the SupplementalGroupsPolicy feature gate to be
                          enabled and the container runtime must implement support for this feature. Note that
                          this field cannot be set when spec.os.name is windows.
                        type: string
                      sysctls:
                        description: >-
                          Sysctls hold a list of namespaced sysctls used for the pod. Pods with
                          unsupported sysctls (by the container runtime) might fail to launch. Note that this field
                          cannot be set when spec.os.name is windows.
                        items:
                          description: Sysctl defines a kernel parameter to be set
                          properties:
                            name:
                              type: string
                            value:
                              type: string
                          required:
                          - name
                          - value
                          type: object
                        type: array
                      windowsOptions:
                        description: >-
                          The Windows specific settings applied to all containers. If unspecified, the
                          options within a container's SecurityContext will be used. If set in both
                          SecurityContext and PodSecurityContext, the value specified in SecurityContext takes
                          precedence. Note that this field cannot be set when spec.os.name is linux.
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                    type: object
                  tolerations:
                    description: |-
                      Tolerations. By default, Pods that serve clients are evicted from an unreachable Kubernetes node after 10 seconds, and Pods with a
                      volume after 5 minutes. To change this, tolerate `node.kubernetes.io/not-ready` and `node.kubernetes.io/unreachable`.
                    items:
                      description: >-
                        The pod this Toleration is attached to tolerates any taint that matches the
                        triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: >-
                            Effect indicates the taint effect to match. Empty means match all taint
                            effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          type: string
                        key:
                          description: >-
                            Key is the taint key that the toleration applies to. Empty means match all
                            taint keys. If the key is empty, operator must be Exists; this combination means to
                            match all values and all keys.
                          type: string
                        operator:
                          description: >-
                            Operator represents a key's relationship to the value. Valid operators are
                            Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                            that a pod can tolerate all taints of a particular category.
                          type: string
                        tolerationSeconds:
                          description: >-
                            TolerationSeconds represents the period of time the toleration (which must be
                            of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                            default, it is not set, which means tolerate the taint forever (do not evict). Zero
                            and negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: >-
                            Value is the taint value the toleration matches to. If the operator is Exists,
                            the value should be empty, otherwise just a regular string.
                          type: string
                      type: object
                    type: array
                  topologySpreadConstraints:
                    description: >-
                      Topology spread constraints. By default, Pods are spread over zones and
                      Kubernetes nodes on a best-effort basis.
                    items:
                      description: >-
                        TopologySpreadConstraint specifies how to spread matching pods among the given
                        topology.
                      properties:
                        labelSelector:
                          description: >-
                            LabelSelector is used to find matching pods. Pods that match this label
                            selector are counted to determine the number of pods in their corresponding topology
                            domain.
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                        matchLabelKeys:
                          description: |-
                            MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                            This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                          items:
                            type: string
                          type: array
                        maxSkew:
                          description: "MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It's a required field. Default value is 1 and 0 is not allowed."
                          format: int32
                          type: integer
                        minDomains:
                          description: |-
                            MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                            For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          description: |-
                            NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                            If this value is nil, the behavior is equivalent to the Honor policy.
                          type: string
                        nodeTaintsPolicy:
                          description: |-
                            NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                            If this value is nil, the behavior is equivalent to the Ignore policy.
                          type: string
                        topologyKey:
                          description: >-
                            TopologyKey is the key of node labels. Nodes that have a label with this key
                            and identical values are considered to be in the same topology. We consider each
                            <key, value> as a "bucket", and try to put balanced number of pods into each
                            bucket. We define a domain as a particular instance of a topology. Also, we define an
                            eligible domain as a domain whose nodes meet the requirements of
                            nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each
                            Node is a domain of that topology. And, if TopologyKey is
                            "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                          type: string
                        whenUnsatisfiable:
                          description: |-
                            WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                              but giving higher precedence to topologies that would help reduce the
                              skew.
                            A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    type: array
                required:
                - image
                type: object
              settings:
                additionalProperties:
                  type: string
                description: |-
                  Server settings that have no field of their own, as `section.key: "value"`. See the configuration reference. Settings that the
                  operator manages are rejected.
                type: object
                x-kubernetes-map-type: granular
              storage:
                description: "Where image layers are stored: in object storage, on a shared volume, or on a single volume. Exactly one field must be set."
                properties:
                  azure:
                    description: A container of Azure Blob Storage.
                    properties:
                      account:
                        description: Name of the storage account.
                        maxLength: 24
                        minLength: 3
                        pattern: ^[a-z0-9]+$
                        type: string
                      container:
                        description: >-
                          Name of the container. Each registry needs a container, or a `prefix` in a
                          container, of its own.
                        maxLength: 63
                        minLength: 3
                        pattern: ^[a-z0-9]+(-[a-z0-9]+)*$
                        type: string
                      credentials:
                        description: Access key of the account. By default, the Pods use their identity in Azure.
                        properties:
                          key:
                            default: accountKey
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          secretName:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - secretName
                        type: object
                      endpoint:
                        description: >-
                          URL of the account, which may have a path. Defaults to
                          `https://ACCOUNT.blob.core.windows.net`.
                        maxLength: 512
                        pattern: ^https?://[^/?#@\s]+(/[^?#@\s]*)?$
                        type: string
                      prefix:
                        description: Prefix of all blob names of this registry.
                        maxLength: 512
                        minLength: 1
                        type: string
                      workloadIdentity:
                        description: |-
                          Microsoft Entra Workload ID, which replaces an access key. Set the annotation `azure.workload.identity/client-id`. The operator
                          adds the label `azure.workload.identity/use` to the Pods.
                        properties:
                          serviceAccountAnnotations:
                            additionalProperties:
                              type: string
                            default: {}
                            type: object
                        type: object
                    required:
                    - account
                    - container
                    type: object
                  claim:
                    description: >-
                      A single Pod that stores everything on one volume, also its backups. It serves
                      nothing while it restarts.
                    properties:
                      size:
                        default: 10Gi
                        description: >-
                          Size of the volume. It can be increased if the storage class allows volume
                          expansion, but never decreased.
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: "the size of a volume is a quantity such as 10Gi, and at least 512Mi: the registry rejects writes when less than 256Mi are free"
                          rule: "isQuantity(string(self)) ? quantity(string(self)).compareTo(quantity('512Mi')) >= 0 : type(self) == string && self.matches('^(?i)[0-9]+ *[mgt](i|b|ib)$')"
                      storageClassName:
                        description: >-
                          Storage class of new volumes. Defaults to the default class of the cluster.
                          Existing volumes keep their class.
                        minLength: 1
                        type: string
                    type: object
                  gcs:
                    description: A bucket of Google Cloud Storage.
                    properties:
                      bucket:
                        description: >-
                          Name of the bucket. Each registry needs a bucket, or a `prefix` in a bucket, of
                          its own.
                        maxLength: 222
                        minLength: 3
                        pattern: ^[a-z0-9][-._a-z0-9]*[a-z0-9]$
                        type: string
                      credentials:
                        description: >-
                          JSON key of a service account. By default, the Pods use their identity in
                          Google Cloud.
                        properties:
                          key:
                            default: key.json
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          secretName:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - secretName
                        type: object
                      endpoint:
                        description: >-
                          URL of the service, `https://host` or `http://host:port`. Defaults to
                          `https://storage.googleapis.com`.
                        maxLength: 512
                        pattern: ^https?://[^/?#@\s]+$
                        type: string
                      prefix:
                        description: Prefix of all object names of this registry.
                        maxLength: 512
                        minLength: 1
                        type: string
                      workloadIdentity:
                        description: |-
                          Annotations for Workload Identity Federation, such as `iam.gke.io/gcp-service-account`. Not needed if the ServiceAccounts of the
                          Pods have access themselves.
                        properties:
                          serviceAccountAnnotations:
                            additionalProperties:
                              type: string
                            default: {}
                            type: object
                        type: object
                    required:
                    - bucket
                    type: object
                  s3:
                    description: A bucket of an S3-compatible service.
                    properties:
                      bucket:
                        description: >-
                          Name of the bucket. Each registry needs a bucket, or a `prefix` in a bucket, of
                          its own.
                        maxLength: 255
                        minLength: 3
                        type: string
                      caSecretKey:
                        description: Key of the CA certificates in that Secret. Defaults to `ca.crt`.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                      caSecretName:
                        description: |-
                          Name of a Secret in the namespace of the Registry with the CA certificates (PEM) of `endpoint`. They are trusted in addition to the
                          public CAs. When the Secret changes, the Pods are restarted one by one.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                      credentials:
                        description: >-
                          Access key of the bucket. By default, the Pods use the cloud identity of their
                          ServiceAccount.
                        properties:
                          accessKeyIdKey:
                            default: accessKeyId
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          secretAccessKeyKey:
                            default: secretAccessKey
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          secretName:
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - secretName
                        type: object
                      endpoint:
                        description: >-
                          URL of the S3 service, `https://host` or `http://host:port`. Defaults to the
                          AWS endpoint of the region.
                        maxLength: 512
                        pattern: ^https?://[^/?#@\s]+$
                        type: string
                      pathStyle:
                        default: false
                        description: >-
                          Puts the bucket name into the path of the URL instead of the host name. Most
                          services other than AWS need this.
                        type: boolean
                      prefix:
                        description: Prefix of all object keys of this registry.
                        maxLength: 512
                        minLength: 1
                        type: string
                      region:
                        description: Region of the bucket. By default, the AWS SDK determines it.
                        maxLength: 64
                        minLength: 1
                        type: string
                      workloadIdentity:
                        description: Workload identity of a cloud provider, which replaces an access key.
                        properties:
                          serviceAccountAnnotations:
                            additionalProperties:
                              type: string
                            default: {}
                            type: object
                        type: object
                    required:
                    - bucket
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .bucket
                      message: "the bucket name must have 3 to 63 lower case letters, digits, hyphens and dots: for any other name, set pathStyle to true"
                      optionalOldSelf: true
                      rule: >-
                        self.pathStyle || self.bucket.matches('^[a-z0-9][-.a-z0-9]{1,61}[a-z0-9]$') ||
                        (oldSelf.hasValue() && oldSelf.value().bucket == self.bucket)
                  shared:
                    description: A volume that all Pods mount. The index nodes keep their own volumes.
                    properties:
                      claimName:
                        description: |-
                          Name of a PersistentVolumeClaim with the access mode `ReadWriteMany`, in the namespace of the Registry. Each registry needs a volume
                          of its own, whose root the user of the Pods may write to. The operator never changes or deletes the claim.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - claimName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: >-
                    set exactly one of storage.s3, storage.azure, storage.gcs, storage.shared and
                    storage.claim
                  rule: "[has(self.s3), has(self.azure), has(self.gcs), has(self.shared), has(self.claim)].filter(given, given).size() == 1"
                - message: "the storage type cannot be changed: to move to another storage, follow docs/how-to/change-the-storage.md"
                  rule: >-
                    has(self.s3) == has(oldSelf.s3) && has(self.azure) == has(oldSelf.azure) &&
                    has(self.gcs) == has(oldSelf.gcs) && has(self.shared) == has(oldSelf.shared)
              tls:
                default: {}
                description: >-
                  The TLS certificate that clients see. By default, the operator runs its own CA
                  for the registry and renews all certificates.
                properties:
                  certManager:
                    description: Requests the certificate from cert-manager.
                    properties:
                      issuerRef:
                        description: The issuer of the certificate.
                        properties:
                          group:
                            default: cert-manager.io
                            type: string
                          kind:
                            default: Issuer
                            type: string
                          name:
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - issuerRef
                    type: object
                  secretName:
                    description: |-
                      Name of a Secret of type `kubernetes.io/tls` in the namespace of the Registry. If it has a `ca.crt`, the Kubernetes nodes are
                      configured to trust it.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                type: object
                x-kubernetes-validations:
                - message: set either tls.secretName or tls.certManager, or neither
                  rule: "!(has(self.secretName) && has(self.certManager))"
            required:
            - hostname
            - storage
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicas
              message: "storage.claim supports a single pod: set replicas to 1, or use another storage"
              optionalOldSelf: true
              rule: "!has(self.storage.claim) || self.replicas == 1 || self.replicas == (oldSelf.hasValue() ? oldSelf.value().replicas : 2)"
            - fieldPath: .index.replicas
              message: "storage.claim supports a single pod: set index.replicas to 1, or use another storage"
              optionalOldSelf: true
              rule: "!has(self.storage.claim) || self.index.replicas == 1 || self.index.replicas == (oldSelf.hasValue() ? oldSelf.value().index.replicas : 3)"
            - message: "storage.claim supports a single pod: remove autoscaling, or use another storage"
              rule: "!has(self.storage.claim) || !has(self.autoscaling)"
            - message: "a registry on storage.claim has no cache: remove cache"
              rule: "!has(self.storage.claim) || !has(self.cache)"
            - message: "on storage.claim, a restore replaces the index on the volume: set bootstrap.takeOver"
              rule: "!has(self.bootstrap) || !has(self.storage.claim) || self.bootstrap.takeOver"
            - message: "with Reencrypt, clients see the certificate of the router instead of yours: use Passthrough, or remove tls"
              rule: "!has(self.exposure.route) || self.exposure.route.termination in ['Passthrough', 'passthrough'] || !(has(self.tls.secretName) || has(self.tls.certManager))"
            - fieldPath: .nodes.mirrors
              message: "nodes.mirrors needs nodes.trust: set it to true, or remove nodes.mirrors"
              rule: "!has(self.nodes) || !has(self.nodes.mirrors) || size(self.nodes.mirrors) == 0 || self.nodes.trust"
            - message: "bootstrap is only read when the Registry is created: it cannot be added later"
              rule: has(oldSelf.bootstrap) || !has(self.bootstrap)
            - fieldPath: .hostname
              message: "the Kubernetes nodes are configured for this hostname: set nodes.trust to false before changing it"
              rule: >-
                self.hostname == oldSelf.hostname || !has(self.nodes) || !has(oldSelf.nodes) ||
                !self.nodes.trust || !oldSelf.nodes.trust
            - fieldPath: .nodes.certsDirectory
              message: "the Kubernetes nodes have files in this directory: set nodes.trust to false before changing certsDirectory"
              rule: "!has(self.nodes) || !has(oldSelf.nodes) || !self.nodes.trust || !oldSelf.nodes.trust || self.nodes.certsDirectory == oldSelf.nodes.certsDirectory"
          status:
            default:
              observedGeneration: -1
            description: The observed state of a Registry.
            properties:
              conditions:
                description: |-
                  Conditions of the registry: `Ready`, `Progressing`, `Degraded`, `QuorumAvailable`, `Spread`, `StorageReachable`,
                  `CertificatesValid`, `NodesTrust`, `Scanning`, `Restored`, `Paused`, `Healthy`, `Reconciling`, `Stalled`.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endpoints:
                description: URLs of the registry.
                items:
                  description: A URL of the registry.
                  properties:
                    caConfigMap:
                      description: >-
                        Name of the ConfigMap with the CA certificates to trust, in the key `ca.crt`.
                        Absent if the certificate is publicly trusted.
                      type: string
                    purpose:
                      description: "`Clients`: for clients that use `spec.hostname`. `Pods`: for Pods in the cluster."
                      type: string
                    url:
                      description: The URL.
                      type: string
                  required:
                  - purpose
                  - url
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - purpose
                x-kubernetes-list-type: map
              hostnames:
                description: >-
                  The host names that this Registry holds. No other Registry is exposed under
                  them.
                items:
                  type: string
                type: array
              index:
                description: State of the index. Absent for a registry on `storage.claim`.
                properties:
                  bootstrapped:
                    description: Whether the index has been bootstrapped. An index is bootstrapped only once.
                    type: boolean
                  cluster:
                    description: ID of the index cluster, which is chosen before the cluster is bootstrapped.
                    type: string
                  featureLevel:
                    description: The enabled feature level.
                    format: int64
                    type: integer
                  leader:
                    description: Pod of the leader.
                    type: string
                  members:
                    description: State of each index node.
                    items:
                      description: The observed state of an index node.
                      properties:
                        id:
                          description: Member ID of the node. A node with an empty volume gets a new ID.
                          type: string
                        message:
                          description: Why the state of the node is unknown.
                          type: string
                        name:
                          description: Name of the Pod.
                          type: string
                        role:
                          description: |-
                            `Voter` or `Learner`: a member of the cluster. `Empty`: a node without data. `Stranger`: a node that is not a member. `Unknown`: the
                            node does not answer.
                          type: string
                        version:
                          description: Version of the node.
                          type: string
                      required:
                      - name
                      - role
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  ready:
                    description: Healthy index nodes, of the desired number.
                    type: string
                type: object
              nodes:
                description: State of the Kubernetes nodes, if `spec.nodes.trust` is set.
                properties:
                  failing:
                    description: Kubernetes nodes that are not configured for this registry, at most 20.
                    items:
                      description: A Kubernetes node that is not configured for the registry.
                      properties:
                        message:
                          description: What is wrong.
                          type: string
                        name:
                          description: Name of the node.
                          type: string
                        since:
                          description: When the problem was first seen.
                          format: date-time
                          type: string
                      required:
                      - message
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  trusting:
                    description: Kubernetes nodes that are configured for this registry, of all nodes.
                    type: string
                required:
                - trusting
                type: object
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              pods:
                description: Ready Pods that serve clients, of the desired number.
                type: string
              replicas:
                description: Number of Pods that serve clients, for the scale subresource.
                format: int32
                type: integer
              restoreId:
                description: >-
                  On `storage.claim`, the ID under which the restore of `spec.bootstrap` is
                  recorded on the volume, so that it happens once.
                type: string
              selector:
                description: Label selector of these Pods, for the scale subresource.
                type: string
              storage:
                description: |-
                  Where image layers are stored: `s3://bucket/prefix`, `azure://account/container/prefix`, `gs://bucket/prefix`,
                  `shared://claimName`, or `claim`.
                type: string
              storageUnused:
                description: >-
                  Whether no Pod has served clients from the storage yet. Until then, you can
                  correct the name of its bucket.
                type: boolean
              version:
                description: >-
                  Version of the index nodes; on `storage.claim`, the tag of the image. While an
                  upgrade is rolled out, all versions in use.
                type: string
            type: object
        required:
        - spec
        title: Registry
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 40 characters: the names of pods and Secrets are derived from it"
          rule: size(self.metadata.name) <= 40
        - message: "the name may not end in -index or -metrics: it could collide with the objects of another Registry"
          rule: "!self.metadata.name.endsWith('-index') && !self.metadata.name.endsWith('-metrics')"
        - message: "the name must start with a letter and contain no dots: it is also the name of a Service"
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: "bootstrap can be removed once the registry has been restored from it: wait until status.index.bootstrapped is true"
          rule: >-
            has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) ||
            has(self.spec.storage.claim) || (has(self.status) && has(self.status.index) &&
            has(self.status.index.bootstrapped) && self.status.index.bootstrapped)
        - fieldPath: .spec.storage.s3.bucket
          message: "the bucket cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.s3) || !has(oldSelf.spec.storage.s3) || (has(self.spec.storage.s3.bucket) ? self.spec.storage.s3.bucket : '') == (has(oldSelf.spec.storage.s3.bucket) ? oldSelf.spec.storage.s3.bucket : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
        - fieldPath: .spec.storage.s3.prefix
          message: "the prefix cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.s3) || !has(oldSelf.spec.storage.s3) || (has(self.spec.storage.s3.prefix) ? self.spec.storage.s3.prefix : '') == (has(oldSelf.spec.storage.s3.prefix) ? oldSelf.spec.storage.s3.prefix : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
        - fieldPath: .spec.storage.azure.account
          message: "the account cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.azure) || !has(oldSelf.spec.storage.azure) || (has(self.spec.storage.azure.account) ? self.spec.storage.azure.account : '') == (has(oldSelf.spec.storage.azure.account) ? oldSelf.spec.storage.azure.account : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
        - fieldPath: .spec.storage.azure.container
          message: "the container cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.azure) || !has(oldSelf.spec.storage.azure) || (has(self.spec.storage.azure.container) ? self.spec.storage.azure.container : '') == (has(oldSelf.spec.storage.azure.container) ? oldSelf.spec.storage.azure.container : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
        - fieldPath: .spec.storage.azure.prefix
          message: "the prefix cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.azure) || !has(oldSelf.spec.storage.azure) || (has(self.spec.storage.azure.prefix) ? self.spec.storage.azure.prefix : '') == (has(oldSelf.spec.storage.azure.prefix) ? oldSelf.spec.storage.azure.prefix : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
        - fieldPath: .spec.storage.gcs.bucket
          message: "the bucket cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.gcs) || !has(oldSelf.spec.storage.gcs) || (has(self.spec.storage.gcs.bucket) ? self.spec.storage.gcs.bucket : '') == (has(oldSelf.spec.storage.gcs.bucket) ? oldSelf.spec.storage.gcs.bucket : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
        - fieldPath: .spec.storage.gcs.prefix
          message: "the prefix cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.gcs) || !has(oldSelf.spec.storage.gcs) || (has(self.spec.storage.gcs.prefix) ? self.spec.storage.gcs.prefix : '') == (has(oldSelf.spec.storage.gcs.prefix) ? oldSelf.spec.storage.gcs.prefix : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
        - fieldPath: .spec.storage.shared.claimName
          message: "the claim cannot be changed once the registry has used it: the index refers to the objects there"
          rule: "!has(self.spec.storage.shared) || !has(oldSelf.spec.storage.shared) || (has(self.spec.storage.shared.claimName) ? self.spec.storage.shared.claimName : '') == (has(oldSelf.spec.storage.shared.claimName) ? oldSelf.spec.storage.shared.claimName : '') || (has(oldSelf.status) && has(oldSelf.status.storageUnused) && oldSelf.status.storageUnused)"
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
