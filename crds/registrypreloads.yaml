apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registrypreloads.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryPreload
    plural: registrypreloads
    shortNames:
    - rsdpre
    singular: registrypreload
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
    - jsonPath: .status.conditions[?(@.type=='Ready')].message
      name: Message
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Makes Kubernetes nodes pull the newest image of some repositories as soon as
          its tag is set.
        properties:
          spec:
            description: >-
              Makes Kubernetes nodes pull the newest image of some repositories as soon as
              its tag is set.
            properties:
              maxBytes:
                default: 10Gi
                description: >-
                  The most that the current images may take together on one node, by their
                  compressed sizes. The newest image comes first.
                x-kubernetes-int-or-string: true
              maxParallelNodes:
                default: 10
                description: How many nodes pull at once.
                format: int32
                maximum: 500
                minimum: 1
                type: integer
              nodeSelector:
                additionalProperties:
                  type: string
                description: >-
                  Labels of the Kubernetes nodes that get the images; `{}` selects all. Without
                  it, an image goes to the nodes that run its repository.
                nullable: true
                type: object
              registry:
                description: Name of the Registry. In the namespace of a team, write `NAMESPACE/NAME`.
                maxLength: 104
                minLength: 1
                type: string
              repositories:
                description: >-
                  Patterns of repositories, such as `shop/**`. Of these, the 50 whose tags were
                  set last are preloaded.
                items:
                  type: string
                maxItems: 20
                minItems: 1
                type: array
              tags:
                description: >-
                  Patterns of tags, in which `*` matches any characters. In each repository, the
                  one that was set last counts. Defaults to all.
                items:
                  type: string
                nullable: true
                type: array
              tolerations:
                description: >-
                  Tolerations. `nodeSelector` leaves out nodes with other taints. Without it,
                  only taints with the effect `NoExecute` need one.
                items:
                  description: >-
                    The pod this Toleration is attached to tolerates any taint that matches the
                    triple <key,value,effect> using the matching operator <operator>.
                  properties:
                    effect:
                      description: >-
                        Effect indicates the taint effect to match. Empty means match all taint
                        effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                      type: string
                    key:
                      description: >-
                        Key is the taint key that the toleration applies to. Empty means match all
                        taint keys. If the key is empty, operator must be Exists; this combination means to
                        match all values and all keys.
                      type: string
                    operator:
                      description: >-
                        Operator represents a key's relationship to the value. Valid operators are
                        Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                        that a pod can tolerate all taints of a particular category.
                      type: string
                    tolerationSeconds:
                      description: >-
                        TolerationSeconds represents the period of time the toleration (which must be
                        of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                        default, it is not set, which means tolerate the taint forever (do not evict). Zero
                        and negative values will be treated as 0 (evict immediately) by the system.
                      format: int64
                      type: integer
                    value:
                      description: >-
                        Value is the taint value the toleration matches to. If the operator is Exists,
                        the value should be empty, otherwise just a regular string.
                      type: string
                  type: object
                type: array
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
            description: The observed state of a preload.
            properties:
              conditions:
                description: "Conditions of the preload: `Ready`, `Reconciling`, `Stalled`."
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
              images:
                description: The current image of each repository, the newest first.
                items:
                  description: How far the preload of an image is.
                  properties:
                    checksums:
                      description: Checksums by which a restarted operator recognizes these nodes.
                      type: string
                    desiredNodes:
                      description: How many nodes should have it.
                      format: int32
                      type: integer
                    image:
                      description: The repository and the digest, such as `shop/cart@sha256:…`.
                      type: string
                    preloadedNodes:
                      description: How many of them have pulled it.
                      format: int32
                      type: integer
                    state:
                      description: "`Preloaded` if all nodes have it, except those that are full or cannot run it. Otherwise `Pending`."
                      type: string
                    tag:
                      description: The tag that points at it.
                      type: string
                  required:
                  - checksums
                  - desiredNodes
                  - image
                  - preloadedNodes
                  - state
                  - tag
                  type: object
                type: array
              missing:
                description: Why nodes lack an image, by reason.
                items:
                  description: The nodes that lack an image for the same reason.
                  properties:
                    count:
                      description: How many nodes. A node counts for each image that it lacks.
                      format: int32
                      type: integer
                    message:
                      description: The cause on the first of these nodes.
                      type: string
                    nodes:
                      description: Up to three of their names.
                      items:
                        type: string
                      type: array
                    reason:
                      description: Such as `Pulling`, `PullFailed` or `DiskPressure`.
                      type: string
                  required:
                  - count
                  - message
                  - nodes
                  - reason
                  type: object
                type: array
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
            type: object
        required:
        - spec
        title: RegistryPreload
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 40 characters: it is a part of the name of the preload's robot"
          rule: size(self.metadata.name) <= 40
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
