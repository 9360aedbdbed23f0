apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "roadstead.operator" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "roadstead.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  revisionHistoryLimit: 3
  # The new pod waits for the lease, which the old one releases when it stops.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "roadstead.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "roadstead.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        kubectl.kubernetes.io/default-container: operator
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "roadstead.serviceAccount" . }}
      automountServiceAccountToken: true
      # The operator would read variables for other Services as configuration.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "roadstead.podSecurityContext" . | nindent 8 }}
      containers:
        - name: operator
          image: {{ include "roadstead.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/local/bin/roadstead-operator, run]
          env:
            # The default image of registries, which has the same version as the operator.
            - name: ROADSTEAD_IMAGE
              value: {{ include "roadstead.image" . | quote }}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_UID
              valueFrom: {fieldRef: {fieldPath: metadata.uid}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: WATCH_NAMESPACES
              value: {{ join "," .Values.watchNamespaces | quote }}
            - name: NODES_NAMESPACE
              value: {{ ternary .Values.nodes.namespace "" .Values.nodes.enabled | quote }}
            - name: NODES_HOSTNAMES
              value: {{ join "," .Values.nodes.hostnames | quote }}
            - name: NODES_MIRRORS
              value: {{ join "," .Values.nodes.mirrors | quote }}
            {{- with .Values.nodes.certsDirectories }}
            - name: NODES_CERTS_DIRECTORIES
              value: {{ join "," . | quote }}
            {{- end }}
            - name: USES_CLUSTER
              {{- $reportsToAll := and .Values.uses.enabled (not .Values.uses.remote.url) }}
              value: {{ ternary (default "main" .Values.uses.cluster) "" (or $reportsToAll (not .Values.watchNamespaces)) | quote }}
            - name: USES_ONLY_FOR_TEAMS
              value: {{ not $reportsToAll | quote }}
            - name: USES_RESOURCES
              value: {{ join "," .Values.uses.resources | quote }}
            - name: PRELOADS
              {{- if (default dict .Values.preloads).enabled }}
              {{- $preloads := dict "namespace" .Values.preloads.namespace "allow" .Values.preloads.allow "priorityClassName" (printf "%s-preload" (include "roadstead.clusterwide" .)) "image" (include "roadstead.image" .) "imagePullSecrets" (default list .Values.imagePullSecrets) "openshift" (default false .Values.openshift) }}
              {{- range $key, $value := pick .Values.preloads "podLabels" "podAnnotations" "resources" }}
              {{- if $value }}{{ $_ := set $preloads $key $value }}{{ end }}
              {{- end }}
              value: {{ toJson $preloads | quote }}
              {{- else }}
              value: ""
              {{- end }}
            - name: OPENSHIFT
              value: {{ default false .Values.openshift | quote }}
            - name: LOG_FILTER
              value: {{ .Values.logFilter | quote }}
          ports:
            - name: metrics
              containerPort: 8080
              protocol: TCP
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            {{- toYaml .Values.securityContext | nindent 12 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      tolerations:
        {{- include "roadstead.tolerations" . | nindent 8 }}
      {{- if .Values.affinity }}
      affinity:
        {{- toYaml .Values.affinity | nindent 8 }}
      {{- else if gt (int .Values.replicas) 1 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                # During a rollout, each node may have a pod of the old template.
                matchLabelKeys: [pod-template-hash]
                labelSelector:
                  matchLabels:
                    {{- include "roadstead.selector" . | nindent 20 }}
      {{- end }}
