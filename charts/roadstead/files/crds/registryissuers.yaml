apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registryissuers.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryIssuer
    plural: registryissuers
    shortNames:
    - rsdi
    singular: registryissuer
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
          A trusted issuer of tokens. Policies refer to the holders of its tokens as
          `<name of the issuer>:<name>`.
        properties:
          spec:
            description: >-
              A trusted issuer of tokens. Policies refer to the holders of its tokens as
              `<name of the issuer>:<name>`.
            properties:
              audiences:
                description: The accepted values of `aud`.
                items:
                  type: string
                minItems: 1
                type: array
              ca:
                description: >-
                  CA certificates in PEM to trust for connections to the issuer, in addition to
                  the public ones.
                type: string
              clientId:
                description: The client with which users log in from a command line (RFC 8628, RFC 8252).
                type: string
              clientSecret:
                description: "Not confidential: `/api/v1/login` returns it to everyone. Some providers require one even for public clients."
                type: string
              description:
                description: Free text that describes the issuer.
                maxLength: 1024
                type: string
              groupsClaim:
                description: >-
                  The claim with the groups of the caller. Policies refer to them as `group:<name
                  of the issuer>:<group>`.
                type: string
              issuer:
                description: >-
                  The value of `iss` in its tokens. Unless `keys` is set, the keys are discovered
                  from this address (OpenID Connect Discovery 1.0).
                minLength: 1
                type: string
              keys:
                description: >-
                  The keys of the issuer, as the text of a JSON Web Key Set (RFC 7517). For
                  issuers that the registry cannot reach.
                type: string
              nameClaim:
                description: The claim with the name of the caller. The default is `sub`.
                type: string
              ownsNames:
                description: "The names of this issuer are also user names of the registry: `{user}` in patterns stands for them."
                type: boolean
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              rules:
                description: Which tokens are accepted. A token that matches no rule is rejected.
                items:
                  description: The claims that a token must have, and what its holder gets then.
                  properties:
                    account:
                      description: >-
                        The account that the caller uses, which must exist. `{claim}` in its name
                        stands for the value of a claim.
                      type: string
                    claims:
                      additionalProperties:
                        nullable: true
                        type: string
                      description: |-
                        The required value of each claim. A key is the name of a claim or a path (`kubernetes.io/namespace`). `*` in a value stands for any
                        characters. One item of a list must match. A new rule needs this field; with `{}`, every token matches.
                      type: object
                    groups:
                      description: The groups of the registry that the caller belongs to.
                      items:
                        type: string
                      type: array
                  required:
                  - claims
                  type: object
                minItems: 1
                type: array
              scopes:
                description: The scopes that a login requests.
                items:
                  type: string
                type: array
            required:
            - registry
            - audiences
            - issuer
            - rules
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
        title: RegistryIssuer
        type: object
        x-kubernetes-validations:
        - message: "the name must be 2 to 32 lower-case letters: it is the prefix of subjects in policies"
          rule: self.metadata.name.matches('^[a-z]{2,32}$')
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
