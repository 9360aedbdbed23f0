{{- if .Values.test.registry }}
{{- $namespace := default .Release.Namespace .Values.test.namespace }}
# The account of the test, which exists while the test runs.
apiVersion: roadstead.dev/v1alpha1
kind: RegistryRobot
metadata:
  # The name of the pod, since `helm test --logs` reads the log of a pod for each hook.
  name: {{ include "roadstead.fullname" . }}-test
  namespace: {{ $namespace }}
  labels:
    app.kubernetes.io/name: roadstead-test
    app.kubernetes.io/instance: {{ .Release.Name }}
    {{- with .Values.commonLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  registry: {{ .Values.test.registry | quote }}
  grants:
    - repositories: {{ .Values.test.repository | quote }}
      role: push
  pullSecret:
    name: {{ include "roadstead.fullname" . }}-test
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "roadstead.fullname" . }}-test
  # `helm test --logs` expects the pod in the namespace of the release.
  namespace: {{ .Release.Namespace }}
  labels:
    # Not the labels of the operator, since the NetworkPolicies of registries give its pods more access.
    app.kubernetes.io/name: roadstead-test
    app.kubernetes.io/instance: {{ .Release.Name }}
    {{- with .Values.commonLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    helm.sh/hook: test
    # The pod remains until the next test, so that you can read its log.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  # The CA certificate and the pull secret are in the namespace of the Registry, which the operator may read.
  serviceAccountName: {{ include "roadstead.serviceAccount" . }}
  automountServiceAccountToken: true
  enableServiceLinks: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- include "roadstead.podSecurityContext" . | nindent 4 }}
  containers:
    - name: probe
      image: {{ include "roadstead.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [/usr/local/bin/roadstead-operator, probe]
      args:
        - --url
        - https://{{ default (printf "%s.%s.svc" .Values.test.registry $namespace) .Values.test.hostname }}
        - --ca-config-map
        - {{ $namespace }}/{{ .Values.test.registry }}-ca
        - --pull-secret
        - {{ $namespace }}/{{ include "roadstead.fullname" . }}-test
        - --name
        - {{ .Values.test.repository }}
      securityContext:
        {{- toYaml .Values.securityContext | nindent 8 }}
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
