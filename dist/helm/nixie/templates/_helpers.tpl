{{/* Short enough for the suffixes of pods, their revision labels and the other objects. */}}
{{- define "nixie.name" -}}
{{- contains "nixie" .Release.Name | ternary .Release.Name (printf "%s-nixie" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "nixie.labels" -}}
app.kubernetes.io/name: nixie
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "nixie.serverLabels" -}}
{{ include "nixie.labels" . }}
app.kubernetes.io/component: server
{{- end -}}

{{- define "nixie.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "nixie.name" .) "default") -}}
{{- end -}}

{{/* What the pods of the server and of the init job share. */}}
{{- define "nixie.pod" -}}
serviceAccountName: {{ include "nixie.serviceAccount" . | quote }}
automountServiceAccountToken: false
{{- /* The links of a service named nixie would be variables that start with NIXIE_, like settings. */}}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
volumes:
  - {name: nixie-tmp, emptyDir: {}}
  {{- range $kind, $secret := .Values.secrets }}
  {{- if $secret }}
  - name: secret-{{ $kind }}
    secret:
      secretName: {{ $secret.existing | default (printf "%s-%s" (include "nixie.name" $) $kind) | quote }}
      defaultMode: 0440
  {{- end }}
  {{- end }}
  {{- range .Values.volumes }}
  - {{ toJson . }}
  {{- end }}
{{- end -}}

{{/* What their containers share. It ends with the list of mounts, which the caller may continue. */}}
{{- define "nixie.container" -}}
{{- $repository := required "image.repository is required: build an image from the Containerfile, and push it" .Values.image.repository -}}
image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
volumeMounts:
  {{- range $kind, $secret := .Values.secrets }}
  {{- if $secret }}
  - {name: secret-{{ $kind }}, mountPath: /etc/nixie/secrets/{{ $kind }}, readOnly: true}
  {{- end }}
  {{- end }}
  {{- $hasTmp := false }}
  {{- range .Values.volumeMounts }}
  {{- $hasTmp = or $hasTmp (eq (clean .mountPath) "/tmp") }}
  - {{ toJson . }}
  {{- end }}
  {{- if not $hasTmp }}
  - {name: nixie-tmp, mountPath: /tmp}
  {{- end }}
{{- end -}}

{{- define "nixie.clientPorts" -}}
http: 8072
{{- if .Values.amqp.enabled }}
{{ if .Values.secrets.tls }}amqps: 5671{{ else }}amqp: 5672{{ end }}
{{- end }}
{{- end -}}

{{- define "nixie.nodePorts" -}}
{{ include "nixie.clientPorts" . }}
{{- if .Values.cluster.url }}
status: 8073
{{- end }}
{{- end -}}
