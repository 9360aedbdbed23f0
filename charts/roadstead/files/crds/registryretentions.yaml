apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registryretentions.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryRetention
    plural: registryretentions
    shortNames:
    - rsdret
    singular: registryretention
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .spec.mode
      name: Mode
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
        description: >-
          Which tags and untagged images of some repositories may be deleted. Durations
          are written as `12h`, `14d` or `8w`.
        properties:
          spec:
            description: >-
              Which tags and untagged images of some repositories may be deleted. Durations
              are written as `12h`, `14d` or `8w`.
            properties:
              brake:
                description: "`false` deletes any number of tags. Otherwise more than a fifth of a repository in one day needs a confirmation: a new value of the annotation `roadstead.dev/confirm`."
                type: boolean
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
                nullable: true
                type: array
              mode:
                default: Report
                description: "`Report` only shows what would be deleted. `Remove` deletes it, and needs a team, `uses.enabled` in the chart or `ignoreRunning`."
                enum:
                - Report
                - Remove
                - report
                - remove
                type: string
              readers:
                description: Robots whose pulls do not count as use, such as `robot:scanner`.
                items:
                  type: string
                maxItems: 50
                type: array
              registry:
                description: Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.
                maxLength: 104
                minLength: 1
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
                      nullable: true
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
                      nullable: true
                      type: string
                    idleFor:
                      description: For how long the tag was neither pushed, pulled nor running.
                      nullable: true
                      type: string
                    orderBy:
                      description: "Which tags are the newest: those that were pushed last, or those with the highest version. The default is `Pushed`."
                      enum:
                      - Pushed
                      - Version
                      - pushed
                      - version
                      nullable: true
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
              repositories:
                description: Patterns of repositories, such as `team/**`.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 50
                minItems: 1
                type: array
              untaggedFor:
                description: >-
                  How long an image stays without a tag and without use. Without it, no space is
                  freed.
                nullable: true
                type: string
              warnFor:
                description: How long clients are warned before a tag is deleted. The default is `1d`.
                nullable: true
                type: string
            required:
            - registry
            - repositories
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
        title: RegistryRetention
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 64 characters: it is also the name of the retention in the registry"
          rule: size(self.metadata.name) <= 64
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
