apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: registrybackups.roadstead.dev
spec:
  group: roadstead.dev
  names:
    categories:
    - roadstead
    kind: RegistryBackup
    plural: registrybackups
    shortNames:
    - rsdb
    singular: registrybackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.registry
      name: Registry
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].reason
      name: Reason
      type: string
    - jsonPath: .status.last.name
      name: Last
      type: string
    - jsonPath: .status.verification.finished
      name: Verified
      priority: 1
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A backup of a registry's index, or a backup schedule. Backups are stored in the
          registry's storage.
        properties:
          spec:
            description: >-
              A backup of a registry's index, or a backup schedule. Backups are stored in the
              registry's storage.
            properties:
              registry:
                description: Name of the Registry, in the same namespace.
                maxLength: 40
                minLength: 1
                type: string
              retention:
                default: {}
                description: Which backups are retained.
                properties:
                  count:
                    description: |-
                      Number of backups to retain, the newest first. Defaults to 7 unless `days` is set. With 0, no backups are made and the existing ones
                      are deleted from the storage, also those without a schedule.
                    format: int32
                    maximum: 1000
                    minimum: 0
                    nullable: true
                    type: integer
                  days:
                    description: Number of days for which backups are retained.
                    format: int32
                    maximum: 3650
                    minimum: 1
                    nullable: true
                    type: integer
                type: object
              schedule:
                description: |-
                  Backup schedule in cron format (minute, hour, day of month, month, day of week) or such as `@daily`, in UTC. Without it, a single
                  backup is made immediately.
                maxLength: 100
                minLength: 6
                pattern: ^\s*(\S+(\s+\S+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually))\s*$
                type: string
              suspend:
                default: false
                description: Pauses new backups.
                type: boolean
              verify:
                description: |-
                  Verification schedule in cron format, in UTC. A Job reads the newest backup and checks all objects that it refers to. The result is
                  in `status.verification`. By default, backups are not verified.
                maxLength: 100
                minLength: 6
                pattern: ^\s*(\S+(\s+\S+){4}|@(hourly|daily|midnight|weekly|monthly|yearly|annually))\s*$
                type: string
            required:
            - registry
            type: object
            x-kubernetes-validations:
            - fieldPath: .registry
              message: "the registry of a backup cannot be changed: create another RegistryBackup"
              rule: self.registry == oldSelf.registry
            - message: "a single backup cannot become a schedule or the reverse: create another RegistryBackup"
              rule: has(self.schedule) == has(oldSelf.schedule)
          status:
            default:
              observedGeneration: -1
            description: The observed state of a RegistryBackup.
            properties:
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
              kept:
                description: The retained backups, the newest first.
                items:
                  description: A complete backup.
                  properties:
                    made:
                      description: When the backup was started.
                      format: date-time
                      type: string
                    name:
                      description: >-
                        Name of the backup, for `spec.bootstrap.backup` of a Registry and for
                        `roadstead restore --backup`.
                      type: string
                    position:
                      description: The last log entry that the backup contains.
                      format: int64
                      type: integer
                  required:
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              last:
                description: The newest complete backup.
                properties:
                  made:
                    description: When the backup was started.
                    format: date-time
                    type: string
                  name:
                    description: >-
                      Name of the backup, for `spec.bootstrap.backup` of a Registry and for
                      `roadstead restore --backup`.
                    type: string
                  position:
                    description: The last log entry that the backup contains.
                    format: int64
                    type: integer
                required:
                - name
                type: object
              next:
                description: When the next backup is due.
                format: date-time
                type: string
              observedGeneration:
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              verification:
                description: The result of the last verification.
                properties:
                  backup:
                    description: Name of the backup that was verified.
                    type: string
                  finished:
                    description: When the verification finished. Absent if the Job could not run.
                    format: date-time
                    type: string
                  message:
                    description: Why the verification failed.
                    type: string
                  readable:
                    description: Whether the backup and all objects that it refers to are complete.
                    type: boolean
                required:
                - backup
                - readable
                type: object
            type: object
        required:
        - spec
        title: RegistryBackup
        type: object
        x-kubernetes-validations:
        - message: "the name may have at most 51 characters: the names of backups are the name and a time"
          rule: size(self.metadata.name) <= 51
        - message: "the name must not contain dots: in the names of backups, a dot separates the name from the time"
          rule: "!self.metadata.name.contains('.')"
    selectableFields:
    - jsonPath: .spec.registry
    served: true
    storage: true
    subresources:
      status: {}
