{{- $name := include "nixie.name" . }}
{{- with .Values.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- merge (include "nixie.labels" $ | fromYaml) (.labels | default dict) | toYaml | nindent 4 }}
spec:
  {{- $rules := $.Files.Get "files/alerts.yml" | replace "'docs/runbook.md#" (printf "'%s#" (.runbookUrl | default "docs/runbook.md")) }}
  groups: {{- (fromYaml $rules).groups | required "files/alerts.yml must be a link to dist/alerts.yml" | toYaml | nindent 4 }}
{{- end }}
{{- end }}
{{- with .Values.serviceMonitor }}
{{- if .enabled }}
{{- $monitor := . }}
{{- $token := required "serviceMonitor.tokenSecret is required: a Secret with a token that has the role monitor" .tokenSecret }}
{{- $host := printf "%s.%s.svc" $name $.Release.Namespace }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- merge (include "nixie.labels" $ | fromYaml) (.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "nixie.serverLabels" $ | nindent 6 }}
  endpoints:
    {{- range $port := empty $.Values.cluster.url | ternary (list "http") (list "http" "status") }}
    - port: {{ $port }}
      interval: {{ $monitor.interval }}
      authorization:
        credentials: {name: {{ quote $token }}, key: token}
      {{- if $.Values.secrets.tls }}
      scheme: https
      tlsConfig: {{ merge ($monitor.tlsConfig | default dict | deepCopy) (dict "serverName" $host) | toJson }}
      {{- end }}
      {{- if eq $port "http" }}
      # Every node answers with the leader's metrics. These rules make the targets identical, so Prometheus scrapes only one,
      # and its series continue when a pod is replaced.
      relabelings:
        - {action: replace, targetLabel: __address__, replacement: "{{ $host }}:8072"}
        - {action: labeldrop, regex: pod|container}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
