apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registrygates.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryGate
    plural: registrygates
    shortNames: []
    singular: registrygate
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
          Admits only images that are signed or have no serious findings. All gates of a
          tag must pass. An admission is never taken back.
        properties:
          spec:
            description: >-
              Admits only images that are signed or have no serious findings. All gates of a
              tag must pass. An admission is never taken back.
            properties:
              mode:
                description: |-
                  `Report` only lists what fails. `Warn` also adds a warning and an event. `Enforce` refuses it. A new gate needs a mode. Without one,
                  an existing gate keeps its own.
                enum:
                - Report
                - Warn
                - Enforce
                - report
                - warn
                - enforce
                nullable: true
                type: string
              pulls:
                default: false
                description: >-
                  Also evaluates each image at its first pull, by any tag or by digest. In a
                  mirror, a gate does nothing else.
                nullable: true
                type: boolean
              readers:
                description: >-
                  Accounts whose pulls it neither evaluates nor admits, such as
                  `robot:second-site`. All gates on these pulls must name them.
                items:
                  type: string
                maxItems: 50
                nullable: true
                type: array
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              repositories:
                description: Patterns of repositories, such as `prod/**`.
                items:
                  type: string
                maxItems: 50
                minItems: 1
                type: array
              signedBy:
                description: One of them must have signed the image, or an image index that lists it.
                items:
                  description: Either a key, or an issuer with an identity.
                  properties:
                    identity:
                      description: The subject in the certificate of a keyless signer. `*` matches any characters.
                      type: string
                    issuer:
                      description: >-
                        The OpenID provider of a keyless signer, such as
                        `https://token.actions.githubusercontent.com`.
                      type: string
                    key:
                      description: A public key in PEM, such as the content of `cosign.pub`.
                      type: string
                    name:
                      description: What people see after "signed by".
                      type: string
                    predicate:
                      description: "The type of attestation that counts, such as `https://slsa.dev/provenance/v1`. Default: a signature of cosign."
                      nullable: true
                      type: string
                    sourceOwner:
                      description: The owner of that repository, such as `https://github.com/acme`.
                      nullable: true
                      type: string
                    sourceRepository:
                      description: >-
                        The repository whose workflow has run, such as `https://github.com/acme/app`.
                        Without a source, a shared workflow signs for all its callers.
                      nullable: true
                      type: string
                  type: object
                maxItems: 20
                nullable: true
                type: array
              tags:
                description: "The tags that it guards. `*` matches any characters. Default: all."
                items:
                  type: string
                nullable: true
                type: array
              trustedRoot:
                description: "The content of a `trusted_root.json`, or what `gh attestation trusted-root` prints, for keyless signers. Default: the root of the public Sigstore."
                nullable: true
                type: string
              vulnerabilities:
                description: Refuses images by their findings.
                nullable: true
                properties:
                  databaseAge:
                    description: "With an older database, all images count as unscanned. Default: `7d`."
                    nullable: true
                    type: string
                  fixable:
                    description: "With `true`, only findings that have a fix count. Default: `false`, or the value that the gate has already."
                    type: boolean
                  noPackages:
                    description: |-
                      For an image that was read completely and has no package that Trivy knows, such as a C program from scratch. Default: `Refuse`,
                      unless `unscanned` is `Allow`.
                    enum:
                    - Refuse
                    - Allow
                    type: string
                  severity:
                    description: Refuses findings of this severity or a worse one.
                    enum:
                    - unknown
                    - low
                    - medium
                    - high
                    - critical
                    - Unknown
                    - Low
                    - Medium
                    - High
                    - Critical
                    type: string
                  unscanned:
                    default: Refuse
                    description: What happens to an image that is not scanned yet, or cannot be.
                    enum:
                    - Refuse
                    - Allow
                    - refuse
                    - allow
                    type: string
                required:
                - severity
                type: object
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
        title: RegistryGate
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 64 characters: it is also the name of the gate in the registry"
          rule: size(self.metadata.name) <= 64
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
