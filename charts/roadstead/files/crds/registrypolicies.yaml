apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registrypolicies.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryPolicy
    plural: registrypolicies
    shortNames:
    - rsdp
    singular: registrypolicy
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
    - jsonPath: .spec.description
      name: Description
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A policy: a list of rules, and patterns of write-once tags."
        properties:
          spec:
            description: "A policy: a list of rules, and patterns of write-once tags."
            properties:
              description:
                description: Free text that describes the policy.
                maxLength: 1024
                type: string
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              rules:
                description: >-
                  Access is denied unless a rule allows it. A rule that denies takes precedence
                  over all rules that allow.
                items:
                  description: >-
                    A rule of a policy. It either allows or denies; a rule that denies takes
                    precedence over all that allow.
                  properties:
                    allow:
                      description: Allows these verbs.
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
                    deny:
                      description: Denies these verbs.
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
                    groupsFrom:
                      description: |-
                        Makes `{group}` stand for the groups from this issuer or from `ldap`: with `corp`, the group `corp:pay` gives `pay`. Without it,
                        `{group}` stands for the groups of the registry.
                      maxLength: 128
                      minLength: 1
                      type: string
                    repositories:
                      description: Patterns of repositories, such as `team/**` and `home/{user}/**`.
                      items:
                        maxLength: 255
                        minLength: 1
                        type: string
                      maxItems: 100
                      minItems: 1
                      type: array
                    role:
                      description: "Allows all verbs of a role. Each role includes the ones before it: `pull`, `create`, `push`, `delete`, `admin`."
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
                      description: |-
                        Who the rule applies to: `user:NAME`, `robot:NAME`, `group:NAME`, `authenticated`, `anonymous` or `everyone`. In names, `*` matches
                        any characters.
                      items:
                        maxLength: 512
                        minLength: 1
                        type: string
                      maxItems: 100
                      minItems: 1
                      type: array
                  required:
                  - repositories
                  - subjects
                  type: object
                  x-kubernetes-validations:
                  - message: a rule must have exactly one of role, allow and deny
                    rule: "[has(self.role), has(self.allow), has(self.deny)].filter(given, given).size() == 1"
                maxItems: 200
                type: array
              writeOnce:
                description: >-
                  Tags that cannot be moved or deleted once they exist. Only the role `admin` on
                  the repository can override that, in each request.
                items:
                  description: |-
                    Write-once tags, which are immutable: once created, only callers with `admin` on the repository can move or delete them, and only
                    by a request that overrides the rule explicitly.
                  properties:
                    repositories:
                      description: Patterns of repositories.
                      items:
                        maxLength: 255
                        minLength: 1
                        type: string
                      maxItems: 100
                      minItems: 1
                      type: array
                    tags:
                      description: Names of tags, such as `v*`; `*` matches any characters.
                      items:
                        maxLength: 128
                        minLength: 1
                        type: string
                      maxItems: 100
                      minItems: 1
                      type: array
                  required:
                  - repositories
                  - tags
                  type: object
                maxItems: 200
                type: array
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
        title: RegistryPolicy
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 64 characters: it is also the name of the policy in the registry"
          rule: size(self.metadata.name) <= 64
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
