apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registrywebhooks.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryWebhook
    plural: registrywebhooks
    shortNames:
    - rsdw
    singular: registrywebhook
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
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
          Sends the events of a registry to a receiver. A new value of the annotation
          `roadstead.dev/resend` sends failures again.
        properties:
          spec:
            description: >-
              Sends the events of a registry to a receiver. A new value of the annotation
              `roadstead.dev/resend` sends failures again.
            properties:
              ca:
                description: CA certificates to trust for the receiver, in PEM.
                type: string
              events:
                description: >-
                  The types of events. The default is `tag.set`, since some receivers reject all
                  others.
                items:
                  description: The type of an event.
                  enum:
                  - tag.set
                  - tag.deleted
                  - manifest.pushed
                  - manifest.deleted
                  - scan.finished
                  - scan.failed
                  - gate.refused
                  - gate.warned
                  - exception.expiring
                  - tag.restored
                  - vulnerability.found
                  type: string
                maxItems: 50
                type: array
              format:
                default: standard
                description: >-
                  The form of the messages. `standard` is a CloudEvent, and the others are those
                  of these programs.
                enum:
                - standard
                - distribution
                - harbor
                - slack
                - Standard
                - Distribution
                - Harbor
                - Slack
                type: string
              registry:
                description: Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.
                maxLength: 104
                minLength: 1
                type: string
              registryUrl:
                description: >-
                  The URL of the registry in the messages. The default is `https://` and its host
                  name.
                type: string
              repositories:
                description: Patterns of repositories, such as `team/**`.
                items:
                  maxLength: 255
                  minLength: 1
                  type: string
                maxItems: 50
                minItems: 1
                type: array
              secretName:
                description: >-
                  A Secret with the label `roadstead.dev/webhook=true`, and any of the keys `url`
                  (replaces `spec.url`), `secret` (signs the messages) and `authorization` (the
                  value of that header).
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              successCodes:
                description: Statuses that count as delivered besides 2xx, such as 302 for Jenkins.
                items:
                  format: int32
                  maximum: 599
                  minimum: 200
                  type: integer
                maxItems: 50
                type: array
              tags:
                description: Only events of these tags; `*` matches any characters. The default is all.
                items:
                  maxLength: 128
                  minLength: 1
                  type: string
                maxItems: 50
                nullable: true
                type: array
              url:
                description: >-
                  The URL of the receiver. A private address or plain HTTP needs
                  `webhooks.private` in `spec.settings` of the Registry.
                maxLength: 2048
                minLength: 1
                type: string
            required:
            - registry
            - repositories
            type: object
            x-kubernetes-validations:
            - fieldPath: .registry
              message: "the registry cannot be changed: create another object"
              rule: self.registry == oldSelf.registry
            - message: a webhook needs url, or secretName of a Secret with the key url
              rule: has(self.url) || has(self.secretName)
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
        title: RegistryWebhook
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 64 characters: it is also the name of the webhook in the registry"
          rule: size(self.metadata.name) <= 64
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
