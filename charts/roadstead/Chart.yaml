apiVersion: v2
name: roadstead
description: The operator of Roadstead, a replicated OCI image registry that runs in the cluster and stores its images in object storage or on a volume.
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.31.0-0"
keywords: [registry, oci, container, image, operator, raft, s3, azure, gcs]
annotations:
  artifacthub.io/category: integration-delivery
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/changes: |
    - kind: added
      description: Mirrors, scanners, reports of used images, and custom resources for quotas, issuers, retention, webhooks, releases, gates and exceptions
  artifacthub.io/crds: |
    - kind: Registry
      version: v1alpha1
      name: registries.roadstead.dev
      displayName: Registry
      description: A replicated OCI image registry on object storage
    - kind: RegistryBackup
      version: v1alpha1
      name: registrybackups.roadstead.dev
      displayName: Registry backup
      description: A backup of a registry's index, or a backup schedule
    - kind: RegistryUser
      version: v1alpha1
      name: registryusers.roadstead.dev
      displayName: Registry user
      description: A user account of a registry with a password from a Secret
    - kind: RegistryRobot
      version: v1alpha1
      name: registryrobots.roadstead.dev
      displayName: Registry robot
      description: A robot account of a registry and a Secret with which pods pull images
    - kind: RegistryPolicy
      version: v1alpha1
      name: registrypolicies.roadstead.dev
      displayName: Registry policy
      description: An access policy of a registry
    - kind: RegistryQuota
      version: v1alpha1
      name: registryquotas.roadstead.dev
      displayName: Registry quota
      description: Limits how much some repositories can store
    - kind: RegistryIssuer
      version: v1alpha1
      name: registryissuers.roadstead.dev
      displayName: Registry issuer
      description: An issuer of tokens that a registry trusts
    - kind: RegistryRetention
      version: v1alpha1
      name: registryretentions.roadstead.dev
      displayName: Registry retention
      description: Rules that delete old tags and untagged images
    - kind: RegistryWebhook
      version: v1alpha1
      name: registrywebhooks.roadstead.dev
      displayName: Registry webhook
      description: Sends the events of a registry to a receiver
    - kind: RegistryReplication
      version: v1alpha1
      name: registryreplications.roadstead.dev
      displayName: Registry replication
      description: Copies the repositories of another registry
    - kind: RegistryRelease
      version: v1alpha1
      name: registryreleases.roadstead.dev
      displayName: Registry release
      description: Points tags at images in one step
    - kind: RegistryGate
      version: v1alpha1
      name: registrygates.roadstead.dev
      displayName: Registry gate
      description: Admits only images that are signed or have no serious vulnerabilities
    - kind: RegistryException
      version: v1alpha1
      name: registryexceptions.roadstead.dev
      displayName: Registry exception
      description: Lets gates ignore an advisory until it expires
    - kind: RegistryTeam
      version: v1alpha1
      name: registryteams.roadstead.dev
      displayName: Registry team
      description: A team with its repositories, members, quota, retention and namespaces
    - kind: RegistryLimit
      version: v1alpha1
      name: registrylimits.roadstead.dev
      displayName: Registry limit
      description: Limits the requests and bytes that an account may have each second
    - kind: RegistryPreload
      version: v1alpha1
      name: registrypreloads.roadstead.dev
      displayName: Registry preload
      description: Makes nodes pull an image as soon as its tag is set
  artifacthub.io/crdsExamples: |
    - apiVersion: roadstead.dev/v1alpha1
      kind: Registry
      metadata:
        name: images
        namespace: images
      spec:
        hostname: registry.example.com
        storage:
          s3:
            bucket: images
            region: eu-central-1
            credentials:
              secretName: bucket
    - apiVersion: roadstead.dev/v1alpha1
      kind: RegistryBackup
      metadata:
        name: nightly
        namespace: images
      spec:
        registry: images
        schedule: "30 3 * * *"
        retention:
          count: 14
