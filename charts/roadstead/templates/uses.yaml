{{- /* An operator of all namespaces also reports to the Registries that have teams. */}}
{{- if or .Values.uses.enabled (not .Values.watchNamespaces) }}
{{- if .Values.rbac.create }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "roadstead.clusterwide" . }}-uses
  labels:
    {{- include "roadstead.labels" . | nindent 4 }}
rules:
  {{- include "roadstead.usesRules" . | nindent 2 }}
  {{- range .Values.uses.resources }}
  - apiGroups: [{{ splitList "." . | rest | join "." | quote }}]
    resources: [{{ splitList "." . | first | quote }}]
    verbs: [list]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "roadstead.clusterwide" . }}-uses
  labels:
    {{- include "roadstead.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "roadstead.clusterwide" . }}-uses
{{ include "roadstead.subjects" . }}
{{- end }}
{{- if and .Values.uses.enabled .Values.uses.remote.url }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "roadstead.operator" . }}-uses
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "roadstead.labels" . | nindent 4 }}
spec:
  replicas: 1
  # Two reporters of one cluster would disturb each other.
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ include "roadstead.operator" . }}-uses
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ include "roadstead.operator" . }}-uses
    spec:
      serviceAccountName: {{ include "roadstead.serviceAccount" . }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "roadstead.podSecurityContext" . | nindent 8 }}
      containers:
        - name: reporter
          image: {{ include "roadstead.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/local/bin/roadstead-operator, report-uses]
          env:
            - name: REGISTRY_URL
              value: {{ .Values.uses.remote.url | quote }}
            - name: CLUSTER_NAME
              value: {{ required "uses.cluster must be the name of this cluster" .Values.uses.cluster | quote }}
            - name: USES_RESOURCES
              value: {{ join "," .Values.uses.resources | quote }}
            - name: USES_PREFIXES
              value: {{ join "," .Values.uses.remote.prefixes | quote }}
            - name: TOKEN_FILE
              value: /secret/token
            - name: CA_FILE
              value: /secret/ca.crt
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
      volumes:
        - name: secret
          secret: {secretName: {{ required "uses.remote.secretName must name a Secret with the token of a robot" .Values.uses.remote.secretName | quote }}}
{{- end }}
{{- end }}
