apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registryrobots.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryRobot
    plural: registryrobots
    shortNames:
    - rsdr
    singular: registryrobot
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .status.applied.name
      name: Account
      type: string
    - description: When the token in the pull secret was issued
      jsonPath: .status.token.issued
      name: Issued
      type: date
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
          A robot account of a registry, and optionally a Secret with which pods pull
          images.
        properties:
          spec:
            description: >-
              A robot account of a registry, and optionally a Secret with which Pods pull
              images.
            properties:
              disabled:
                default: false
                description: "Disables the account: its tokens are rejected."
                type: boolean
              grants:
                description: >-
                  The permissions of the robot itself. It also has what policies allow to it, to
                  `authenticated` and to `everyone`.
                items:
                  description: "Permissions on repositories: either a role or a list of verbs."
                  properties:
                    repositories:
                      description: >-
                        Pattern for the names of repositories, such as `team/**`. For several patterns,
                        use `repositoryList`.
                      maxLength: 255
                      minLength: 1
                      type: string
                    repositoryList:
                      description: >-
                        Several patterns, instead of `repositories`. Each counts as a grant of the
                        robot.
                      items:
                        maxLength: 255
                        minLength: 1
                        type: string
                      maxItems: 100
                      minItems: 1
                      type: array
                    role:
                      description: "A role. Each role includes the ones before it: `pull`, `create`, `push`, `delete`, `admin`."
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
                    verbs:
                      description: Individual verbs.
                      items:
                        description: A permission on a repository.
                        enum:
                        - pull
                        - push
                        - overwrite
                        - delete
                        - admin
                        - Pull
                        - Push
                        - Overwrite
                        - Delete
                        - Admin
                        type: string
                      maxItems: 5
                      minItems: 1
                      type: array
                  type: object
                  x-kubernetes-validations:
                  - message: a grant must have either a role or verbs
                    rule: has(self.role) != has(self.verbs)
                  - message: a grant must have either repositories, which is one pattern, or repositoryList
                    rule: has(self.repositories) != has(self.repositoryList)
                maxItems: 100
                type: array
              pullSecret:
                description: |-
                  Creates a Secret with which Pods pull images as this robot. Without it, the robot has no token: issue one with `roadstead robot
                  rotate`.
                properties:
                  name:
                    description: Name of the Secret. Defaults to the name of this object.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  namespaces:
                    description: |-
                      Namespaces that receive the Secret. Defaults to the namespace of this object. Any other namespace must consent with the label
                      `roadstead.dev/pull-secrets-from`, whose value is the namespace of this object.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 100
                    type: array
                    x-kubernetes-list-type: set
                  rotate:
                    default: 24h
                    description: "How often a new token is issued, such as `12h` or `7d`: from `10m` to `365d`. The previous token stays valid until the next rotation."
                    maxLength: 40
                    minLength: 2
                    pattern: ^([0-9]{1,12} *[smhdwSMHDW][a-zA-Z]* *)+$
                    type: string
                    x-kubernetes-validations:
                    - message: rotate must be at least 10m and at most 8760h
                      rule: "!self.matches('^([0-9]{1,6}[hms])+$') || (duration(self) >= duration('10m') && duration(self) <= duration('8760h'))"
                  secretName:
                    description: The same as `name`, spelled as in a Registry.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "name and secretName mean the same: set only one"
                  rule: "!has(self.name) || !has(self.secretName)"
              registry:
                description: Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.
                maxLength: 104
                minLength: 1
                type: string
              robotName:
                description: Account name for logging in. Defaults to the name of this object.
                maxLength: 64
                minLength: 1
                pattern: ^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*$
                type: string
              tokenSecret:
                description: |-
                  A Secret with the label `roadstead.dev/robot-token=true`. Its key `token` has a token of Roadstead, or 32 or more random characters
                  from which one is derived. With the same Secret, one pull secret works at two sites. The token changes only with the Secret.
                maxLength: 253
                minLength: 1
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
            required:
            - registry
            type: object
            x-kubernetes-validations:
            - fieldPath: .registry
              message: "the registry of a robot cannot be changed: create another RegistryRobot"
              rule: self.registry == oldSelf.registry
            - message: "an account cannot be renamed: create another RegistryRobot"
              rule: >-
                has(self.robotName) == has(oldSelf.robotName) && (!has(self.robotName) ||
                self.robotName == oldSelf.robotName)
          status:
            default:
              observedGeneration: -1
            description: The observed state of a RegistryRobot.
            properties:
              applied:
                description: The account in the registry that belongs to this object.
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
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              secrets:
                description: >-
                  Where the pull secret exists. Each place is recorded before the Secret is
                  created.
                items:
                  description: The location of a Secret.
                  properties:
                    name:
                      description: Name of the Secret.
                      type: string
                    namespace:
                      description: Namespace of the Secret.
                      type: string
                  required:
                  - name
                  - namespace
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - namespace
                - name
                x-kubernetes-list-type: map
              token:
                description: The token in the pull secret.
                properties:
                  asked:
                    description: Value of the annotation `roadstead.dev/rotate` for which the token was issued.
                    type: string
                  id:
                    description: ID of the token, as in `roadstead token list`.
                    type: string
                  issued:
                    description: When the token was issued.
                    format: date-time
                    type: string
                  previous:
                    description: ID of the previous token, which is still valid.
                    type: string
                  sum:
                    description: Checksum of the token, to recognize it.
                    type: string
                required:
                - id
                - issued
                - sum
                type: object
            type: object
        required:
        - spec
        title: RegistryRobot
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 63 characters: it is used as the value of a label"
          rule: size(self.metadata.name) <= 63
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
