apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registryteams.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryTeam
    plural: registryteams
    shortNames:
    - rsdt
    singular: registryteam
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .status.namespaces
      name: Namespaces
      type: string
    - jsonPath: .status.usage.percent
      name: Percent
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A team: its repositories, who may use them, how much they may store, and how long."
        properties:
          spec:
            description: "A team: its repositories, who may use them, how much they may store, and how long."
            properties:
              description:
                description: Free text that describes the team.
                maxLength: 1024
                nullable: true
                type: string
              members:
                description: Who may use the repositories.
                items:
                  description: The members that have one role.
                  properties:
                    role:
                      description: >-
                        Each role includes the ones before it. `admin` manages the members, robots,
                        webhooks and retention of the team.
                      enum:
                      - pull
                      - create
                      - push
                      - delete
                      - admin
                      - Pull
                      - Create
                      - Push
                      - Delete
                      - Admin
                      type: string
                    subjects:
                      description: "As in a policy: `user:NAME`, `group:NAME`, `group:ISSUER:NAME` or `group:ldap:NAME`."
                      items:
                        maxLength: 512
                        minLength: 1
                        type: string
                      maxItems: 100
                      minItems: 1
                      type: array
                  required:
                  - role
                  - subjects
                  type: object
                maxItems: 100
                nullable: true
                type: array
              namespaceSelector:
                additionalProperties:
                  type: string
                description: >-
                  Labels of further namespaces, which must consent too. Use labels that only the
                  platform can set.
                nullable: true
                type: object
              namespaces:
                description: |-
                  Its namespaces in Kubernetes. Each must consent with the label `team.roadstead.dev/NAMESPACE=TEAM`, where `NAMESPACE` is that of the
                  Registry. They get a pull secret, and can apply the team's own objects.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 100
                nullable: true
                type: array
              quota:
                description: >-
                  The limits of all its repositories together. They replace those of a quota with
                  `*` for this team.
                nullable: true
                properties:
                  bytes:
                    description: >-
                      The most bytes of blobs and manifests, such as `50Gi` or `50GB`. Each digest
                      counts once.
                    x-kubernetes-int-or-string: true
                  tags:
                    description: The most tags.
                    format: int64
                    minimum: 0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: a quota needs bytes, tags or both
                  rule: has(self.bytes) || has(self.tags)
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              repositories:
                description: >-
                  Names of repositories; `shop/**` is `shop` and all below it. No other team can
                  have them. The default is the name of the team with `/**`.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 20
                nullable: true
                type: array
              retention:
                description: The retention policy of all its repositories.
                nullable: true
                properties:
                  ignoreRunning:
                    description: >-
                      Deletes in Kubernetes even without a report of what runs. Reported images still
                      stay.
                    type: boolean
                  keep:
                    description: Tags that are never deleted, by any retention. `*` matches any characters.
                    items:
                      maxLength: 128
                      minLength: 1
                      type: string
                    maxItems: 50
                    type: array
                  mode:
                    default: Report
                    description: "`Report` only shows what would be deleted. `Remove` deletes it."
                    enum:
                    - Report
                    - Remove
                    - report
                    - remove
                    type: string
                  remove:
                    description: >-
                      Tags that may be deleted. A tag that no rule names stays, and all rules that
                      name a tag must agree.
                    items:
                      description: Tags that may be deleted when all conditions hold.
                      properties:
                        beyondNewest:
                          description: How many of the newest tags stay, for each pattern.
                          format: int32
                          maximum: 10000
                          minimum: 1
                          type: integer
                        count:
                          description: >-
                            What `beyondNewest` counts. With `Images`, the tags of one image take one
                            place. The default is `Tags`.
                          enum:
                          - Tags
                          - Images
                          - tags
                          - images
                          type: string
                        idleFor:
                          description: For how long the tag was neither pushed, pulled nor running.
                          type: string
                        orderBy:
                          description: "Which tags are the newest: those that were pushed last, or those with the highest version. The default is `Pushed`."
                          enum:
                          - Pushed
                          - Version
                          - pushed
                          - version
                          type: string
                        tags:
                          description: Patterns of tags, such as `pr-*`.
                          items:
                            maxLength: 128
                            minLength: 1
                            type: string
                          maxItems: 50
                          minItems: 1
                          type: array
                        writeOnce:
                          description: Also deletes tags that a policy makes write-once.
                          type: boolean
                      required:
                      - tags
                      type: object
                      x-kubernetes-validations:
                      - message: a rule needs idleFor, beyondNewest or both
                        rule: has(self.idleFor) || has(self.beyondNewest)
                    maxItems: 50
                    type: array
                  untaggedFor:
                    description: >-
                      How long an image stays without a tag and without use. Without it, no space is
                      freed.
                    type: string
                type: object
            required:
            - registry
            type: object
            x-kubernetes-validations:
            - fieldPath: .registry
              message: "the registry cannot be changed: create another object"
              rule: self.registry == oldSelf.registry
          status:
            default:
              observedGeneration: -1
            description: The observed state of the object.
            properties:
              applied:
                description: What belongs to this object in the registry.
                properties:
                  name:
                    description: Its name in the registry, which is recorded before it is created.
                    type: string
                  sum:
                    description: >-
                      Checksum of the applied settings. Absent until the registry has confirmed the
                      creation.
                    type: string
                required:
                - name
                type: object
              conditions:
                description: "Conditions of the object: `Ready`, `Reconciling`, `Stalled`."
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
              epoch:
                description: >-
                  The epoch of the index in which this object was last applied. A restore begins
                  a new one, and Secrets are then applied again.
                type: string
              namespaces:
                description: "Of a team: the namespaces that it names and that consent."
                items:
                  type: string
                type: array
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              position:
                description: "Of a release: the log position at which its tags moved, for `roadstead undo`."
                format: int64
                type: integer
              request:
                description: >-
                  The last value of `roadstead.dev/confirm` or `roadstead.dev/resend` that was
                  acted on.
                type: string
              usage:
                description: "Of a quota or a team: how much its fullest share uses."
                properties:
                  bytes:
                    description: The bytes of its blobs and manifests.
                    format: int64
                    type: integer
                  percent:
                    description: How much of the nearer limit that is.
                    format: int64
                    type: integer
                  share:
                    description: The repositories of the share.
                    type: string
                  tags:
                    description: Its number of tags.
                    format: int64
                    type: integer
                required:
                - bytes
                - percent
                - share
                - tags
                type: object
            type: object
        required:
        - spec
        title: RegistryTeam
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 32 characters: it begins the names of the team's robots"
          rule: size(self.metadata.name) <= 32
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
