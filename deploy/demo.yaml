# The registry of `make demo`: three index nodes, two Pods that serve clients, and layers in the S3 server of the demo.
apiVersion: v1
kind: Namespace
metadata:
  name: images
---
apiVersion: v1
kind: Secret
metadata:
  name: bucket
  namespace: images
stringData:
  accessKeyId: test
  secretAccessKey: testtest
---
apiVersion: roadstead.dev/v1alpha1
kind: Registry
metadata:
  name: images
  namespace: images
spec:
  hostname: registry.example.com
  # The nodes pull registry.example.com/… from it, without DNS.
  nodes: {trust: true}
  index:
    volume: {size: 1Gi}
    # The cluster has two workers, so the third index node runs on the control plane.
    pods:
      tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}]
  storage:
    s3:
      endpoint: http://s3.s3.svc:7070
      bucket: registry
      region: us-east-1
      pathStyle: true
      credentials: {secretName: bucket}
---
# `make demo` generates the password.
apiVersion: roadstead.dev/v1alpha1
kind: RegistryUser
metadata:
  name: admin
  namespace: images
spec:
  registry: images
  administrator: true
  passwordSecret: {name: admin}
---
# The Pods of the namespace pull with this account, which their ServiceAccount names.
apiVersion: roadstead.dev/v1alpha1
kind: RegistryRobot
metadata:
  name: pods
  namespace: images
spec:
  registry: images
  grants: [{repositories: "**", role: pull}]
  pullSecret: {name: pull}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: default
  namespace: images
imagePullSecrets: [{name: pull}]
---
# A team with the repositories `team/**`. The Pods of its namespace pull them without naming a secret.
apiVersion: roadstead.dev/v1alpha1
kind: RegistryTeam
metadata:
  name: team
  namespace: images
spec:
  registry: images
  members: [{subjects: ["user:admin"], role: admin}]
  quota: {bytes: 10Gi}
  namespaces: [team]
---
apiVersion: v1
kind: Namespace
metadata:
  name: team
  labels: {team.roadstead.dev/images: team}
---
# Both workers pull each image of these repositories as soon as its tag is set.
apiVersion: roadstead.dev/v1alpha1
kind: RegistryPreload
metadata:
  name: workers
  namespace: images
spec:
  registry: images
  repositories: [demo/**, team/**]
  nodeSelector: {}
