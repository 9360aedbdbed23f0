# An S3 server for tests, at s3.s3.svc:7070 with the bucket `registry`: versitygw on a persistent volume. It runs on the control plane, so
# that tests can kill workers. Its keys are public, so use it only in test clusters.
apiVersion: v1
kind: Namespace
metadata:
  name: s3
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: Secret
metadata:
  name: credentials
  namespace: s3
stringData:
  ROOT_ACCESS_KEY: test
  ROOT_SECRET_KEY: testtest
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  namespace: s3
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Service
metadata:
  name: s3
  namespace: s3
spec:
  selector: {app: s3}
  ports:
    - {name: s3, port: 7070, targetPort: s3}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: s3
  namespace: s3
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: s3}
  template:
    metadata:
      labels: {app: s3}
    spec:
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""
      tolerations:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 5
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # A bucket is a directory. Metadata of objects is stored in another one, because not every file system supports the extended
        # attributes for it.
        - name: bucket
          image: roadstead.test/s3:1
          imagePullPolicy: Never
          command: [probe, mkdir, /data/buckets/registry, /data/meta]
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: &volumes
            - {name: data, mountPath: /data}
      containers:
        - name: s3
          image: roadstead.test/s3:1
          imagePullPolicy: Never
          command: [versitygw, --port, ":7070", --health, /healthz, posix, --sidecar, /data/meta, /data/buckets]
          # A container without a CPU request gets the smallest share of a busy CPU, and then pushes time out.
          resources: {requests: {cpu: 100m}}
          envFrom:
            - secretRef: {name: credentials}
          ports:
            - {name: s3, containerPort: 7070}
          readinessProbe:
            # The default of one second takes the server out of its Service on a busy machine.
            timeoutSeconds: 15
            httpGet: {path: /healthz, port: s3}
            periodSeconds: 1
          securityContext: *restricted
          volumeMounts: *volumes
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data}
