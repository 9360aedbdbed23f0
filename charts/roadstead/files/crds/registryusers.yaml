apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registryusers.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryUser
    plural: registryusers
    shortNames:
    - rsdu
    singular: registryuser
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .status.applied.name
      name: Account
      type: string
    - jsonPath: .spec.administrator
      name: Administrator
      type: boolean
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
        description: A user account of a registry. The password comes from a Secret.
        properties:
          spec:
            description: A user account of a registry. The password comes from a Secret.
            properties:
              administrator:
                default: false
                description: Grants all permissions.
                type: boolean
              disabled:
                default: false
                description: "Disables the account: the user cannot log in."
                type: boolean
              groups:
                description: All groups of the user.
                items:
                  maxLength: 64
                  minLength: 1
                  pattern: ^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*$
                  type: string
                maxItems: 1000
                type: array
                x-kubernetes-list-type: set
              passwordSecret:
                description: The Secret with the password. When the Secret changes, the password changes.
                properties:
                  key:
                    default: password
                    description: Key in the Secret.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[-._a-zA-Z0-9]+$
                    type: string
                  name:
                    description: Name of the Secret.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  secretName:
                    description: The same as `name`, spelled as in a Registry.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                type: object
                x-kubernetes-validations:
                - message: name the Secret with either name or secretName
                  rule: has(self.name) != has(self.secretName)
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              username:
                description: User name for logging in. Defaults to the name of this object.
                maxLength: 64
                minLength: 1
                pattern: ^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*$
                type: string
            required:
            - passwordSecret
            - registry
            type: object
            x-kubernetes-validations:
            - fieldPath: .registry
              message: "the registry of a user cannot be changed: create another RegistryUser"
              rule: self.registry == oldSelf.registry
            - message: "an account cannot be renamed: create another RegistryUser"
              rule: >-
                has(self.username) == has(oldSelf.username) && (!has(self.username) ||
                self.username == oldSelf.username)
          status:
            default:
              observedGeneration: -1
            description: The observed state of a RegistryUser.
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
              password:
                description: Version of the Secret that the password was last set from.
                type: string
            type: object
        required:
        - spec
        title: RegistryUser
        type: object
        x-kubernetes-validations:
        - message: "the name of an account has at most 64 characters: set spec.username to a shorter name"
          rule: has(self.spec.username) || size(self.metadata.name) <= 64
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
