{{- if .Values.cluster.url }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "nixie.name" . }}
  labels: {{- include "nixie.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "nixie.serverLabels" . | nindent 6 }}
{{- if and .Values.cluster.initialize .Release.IsInstall }}
---
# Not a hook: before the installation its secrets would be missing, and afterwards `helm install --wait` would wait for the nodes first.
# An upgrade never runs it, because an empty topic must not replace a lost one.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "nixie.name" . }}-init
  labels: {{- include "nixie.labels" . | nindent 4 }}
spec:
  template:
    metadata:
      labels: {{- merge (include "nixie.labels" . | fromYaml) (dict "app.kubernetes.io/component" "init") (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "nixie.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: init
          {{- include "nixie.container" . | nindent 10 }}
          command: [nixie, cluster, init]
          args:
            - {{ quote .Values.cluster.url }}
            {{- with get (.Values.settings | default dict) "segment-bytes" }}
            - --segment-bytes
            - {{ include "nixie.value" . | quote }}
            {{- end }}
            {{- if .Values.secrets.kafka }}
            - --kafka-properties
            - /etc/nixie/secrets/kafka/kafka.properties
            {{- end }}
          env: {{ toJson .Values.env }}
{{- end }}
{{- end }}
