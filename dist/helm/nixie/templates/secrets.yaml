{{- range $kind, $secret := .Values.secrets }}
{{- with $secret.files }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "nixie.name" $ }}-{{ $kind }}
  labels: {{- include "nixie.labels" $ | nindent 4 }}
data:
  {{- range $file, $content := . }}
  {{ quote $file }}: {{ b64enc $content | quote }}
  {{- end }}
{{- end }}
{{- end }}
