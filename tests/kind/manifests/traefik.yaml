# Traefik as an ingress controller, in the namespace NAMESPACE: for the test `traefik_is_a_way_in`.
apiVersion: v1
kind: ServiceAccount
metadata: { name: traefik }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: e2e-traefik }
rules:
  - { apiGroups: ["", discovery.k8s.io, networking.k8s.io, traefik.io], resources: ["*"], verbs: [get, list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: e2e-traefik }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: e2e-traefik }
subjects: [{ kind: ServiceAccount, name: traefik, namespace: NAMESPACE }]
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: { name: traefik }
spec: { controller: traefik.io/ingress-controller }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: traefik }
spec:
  selector: { matchLabels: { app: traefik } }
  template:
    metadata: { labels: { app: traefik } }
    spec:
      serviceAccountName: traefik
      securityContext: { runAsNonRoot: true, runAsUser: 65532, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: traefik
          image: roadstead.test/traefik:1
          imagePullPolicy: Never
          args:
            - --global.checkNewVersion=false
            - --global.sendAnonymousUsage=false
            - --providers.kubernetesingress
            - --providers.kubernetescrd
            - --entryPoints.websecure.address=:8443
            - --entryPoints.websecure.http.tls=true
            # As in docs/how-to/expose-a-registry.md. By default, Traefik ends an upload after 60 seconds.
            - --entryPoints.websecure.transport.respondingTimeouts.readTimeout=1h
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
---
apiVersion: v1
kind: Service
metadata: { name: traefik }
spec: { type: NodePort, selector: { app: traefik }, ports: [{ port: 443, targetPort: 8443 }] }
