{{- if .Values.rbac.aggregate }}
{{- $kinds := splitList " " (include "roadstead.kinds" .) }}
# These roles are not bound to anyone: they extend the default roles of the cluster for users. A user who may edit
# workloads in a namespace may also run a Registry there. This adds few permissions: routes of the Gateway API and
# ServiceMonitors of the Registry.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "roadstead.clusterwide" . }}-view
  labels:
    {{- include "roadstead.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [roadstead.dev]
    resources: [registries/scale{{ range $kinds }}, {{ . }}/status{{ end }}]
    verbs: [get]
  - apiGroups: [roadstead.dev]
    resources: [{{ join ", " $kinds }}]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "roadstead.clusterwide" . }}-edit
  labels:
    {{- include "roadstead.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [roadstead.dev]
    resources: [{{ join ", " $kinds }}]
    verbs: [create, update, patch, delete]
  - apiGroups: [roadstead.dev]
    resources: [registries/scale]
    verbs: [update, patch]
{{- end }}
