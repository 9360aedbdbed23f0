apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registrylimits.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryLimit
    plural: registrylimits
    shortNames: []
    singular: registrylimit
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .spec.subjects
      name: Subjects
      type: string
    - jsonPath: .spec.bandwidth
      name: Bandwidth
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
        description: |-
          Slows down accounts. Each one that it matches has the whole limit, together with the robots that it has created as a repository
          administrator. Of several limits, the lowest applies.
        properties:
          spec:
            description: |-
              Slows down accounts. Each one that it matches has the whole limit, together with the robots that it has created as a repository
              administrator. Of several limits, the lowest applies.
            properties:
              bandwidth:
                description: >-
                  The most bytes a second of pulls and pushes together, such as `20Mi`. Transfers
                  are slowed to it.
                nullable: true
                type: string
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              requestsPerSecond:
                description: Further requests get status 429. After a pause, at least 50 can come at once.
                format: int32
                minimum: 1
                nullable: true
                type: integer
              subjects:
                description: >-
                  Subjects as in a policy, such as `robot:ci` or `robot:*`, but no groups. With
                  `anonymous`, each address has the limit.
                items:
                  type: string
                maxItems: 100
                minItems: 1
                type: array
            required:
            - registry
            - subjects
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
        title: RegistryLimit
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 64 characters: it is also the name of the limit in the registry"
          rule: size(self.metadata.name) <= 64
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
