apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registryreplications.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryReplication
    plural: registryreplications
    shortNames:
    - rsdrep
    singular: registryreplication
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .spec.from.url
      name: From
      type: string
    - jsonPath: .spec.to.url
      name: To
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
          Copies repositories from or to another registry. Its account is in
          `spec.credentialsSecrets` of the Registry. A new value of the annotation
          `roadstead.dev/finish` finishes it, if nothing is missing. The value `force` finishes it at once,
          without the source.
        properties:
          spec:
            description: >-
              Copies repositories from or to another registry. Its account is in
              `spec.credentialsSecrets` of the Registry. A new value of the annotation
              `roadstead.dev/finish` finishes it, if nothing is missing. The value `force` finishes it at once,
              without the source.
            properties:
              bandwidth:
                description: >-
                  The most bytes a second for all copies together, such as `20Mi`. The default is
                  no limit.
                type: string
              definitions:
                description: |-
                  With `follow`, a second site also follows accounts, tokens, teams, policies, issuers, quotas, limits, gates, exceptions, retention
                  policies and mirrors. It needs HTTPS, and a robot with `--second-site` at the source.
                enum:
                - ignore
                - follow
                type: string
              deletions:
                default: keep
                description: >-
                  With `follow`, what the source deletes is deleted at the target. With a
                  Roadstead in `from`, that makes this a second site.
                enum:
                - keep
                - follow
                type: string
              deltas:
                description: |-
                  Whether a Roadstead in `from` sends only what has changed in a layer. With `auto`, the default, it does on a slow link, and if
                  `bandwidth` is set.
                enum:
                - auto
                - always
                - never
                - Auto
                - Always
                - Never
                type: string
              from:
                description: The registry to copy from.
                properties:
                  ca:
                    description: CA certificates to trust, in PEM.
                    type: string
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
              interval:
                description: The pause between two comparisons with the source. The default is `15m`.
                type: string
              into:
                description: A prefix for the names of the repositories at the target. By default they stay.
                nullable: true
                type: string
              onMiss:
                default: refuse
                description: With `fetch`, clients get from the source what is not copied yet.
                enum:
                - refuse
                - fetch
                type: string
              pushes:
                default: refuse
                description: >-
                  With `allow`, clients can push to these repositories, and their tags are never
                  overwritten.
                enum:
                - refuse
                - allow
                type: string
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              repositories:
                description: >-
                  Patterns of repositories at the source, such as `team/**`. The default is all.
                  Only patterns with `*` need its catalog.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 50
                minItems: 1
                nullable: true
                type: array
              tags:
                description: >-
                  Patterns of tags; `*` matches any characters. The default is all. Signatures
                  always follow their image.
                items:
                  maxLength: 128
                  minLength: 1
                  type: string
                maxItems: 50
                minItems: 1
                nullable: true
                type: array
              to:
                description: The registry to push to, instead of `from`.
                properties:
                  ca:
                    description: CA certificates to trust, in PEM.
                    type: string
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
        title: RegistryReplication
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 64 characters: it is also the name of the replication in the registry"
          rule: size(self.metadata.name) <= 64
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
