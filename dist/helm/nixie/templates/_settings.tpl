{{/* A setting's value as text. Helm reads every number as a float, which it would print with an exponent. */}}
{{- define "nixie.value" -}}
{{- if kindIs "bool" . }}{{ ternary "on" "off" . }}{{ else if kindIs "float64" . }}{{ toJson . }}{{ else }}{{ . }}{{ end -}}
{{- end -}}

{{/* The free-form settings as arguments. Kubernetes reads $$ as $. */}}
{{- define "nixie.settings" -}}
{{- $switches := list "alerts-private" "preferred-leader" "require-data" "sqs-ignore-kms" -}}
{{- $repeatable := list "amqp-permission" "push-allow" "sso-grant" "sso-proxy" "sso-user-grant" -}}
{{- range $name, $setting := .Values.settings }}
{{- $values := list }}
{{- range kindIs "slice" $setting | ternary $setting (list $setting) }}{{ $values = append $values (include "nixie.value" .) }}{{ end }}
{{- $joined := join "," $values }}
{{- if has $name $switches }}
{{- if has $joined (list "on" "true" "yes" "1") }}
- --{{ $name }}
{{- else if not (has $joined (list "off" "false" "no" "0")) }}
{{- fail (printf "settings.%s must be true or false" $name) }}
{{- end }}
{{- else if $values }}
{{- range has $name $repeatable | ternary $values (list $joined) }}
- {{ printf "--%s=%s" $name . | replace "$" "$$" | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The bytes of `size`. A unit without an i is a power of `base`: 1000 for Kubernetes, and 1024 for Nixie. */}}
{{- define "nixie.bytes" -}}
{{- $text := include "nixie.value" .size | lower -}}
{{- $base := contains "i" $text | ternary 1024 .base -}}
{{- $bytes := regexFind "^[0-9.]+" $text | float64 -}}
{{- range until (get (dict "k" 1 "m" 2 "g" 3 "t" 4) (regexFind "[kmgt]" $text) | default 0) }}{{ $bytes = mulf $bytes $base }}{{ end -}}
{{- int64 $bytes -}}
{{- end -}}

{{/* The rules that values.schema.json cannot explain. */}}
{{- define "nixie.validate" -}}
{{- $settings := .Values.settings | default dict -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" .Release.Name) -}}
{{- fail "the release name becomes the name of a service, so it must start with a letter and contain no dots" -}}
{{- end -}}
{{- if not .Values.secrets.token -}}
{{- $_ := required "secrets.token is required: set secrets.token.existing or secrets.token.files.token" "" -}}
{{- end -}}
{{- $receivers := "pager and chat in secrets.settings" -}}
{{- range $name, $replacement := dict "protect" "default.protect in settings" "objectives-default" "default.objectives.NAME in settings"
    "alerts-default" $receivers "alerts-server" $receivers -}}
{{- if hasKey $settings $name }}{{ fail (printf "settings.%s was removed: set %s instead" $name $replacement) }}{{ end -}}
{{- end -}}
{{- range list "amqp-user" "sqs-key" "servicebus-key" "pager" "chat" "heartbeat" -}}
{{- if hasKey $settings . }}{{ fail (printf "settings.%s would be visible in the command line: put it into secrets.settings" .) }}{{ end -}}
{{- end -}}
{{- range $name, $value := $settings -}}
{{- if regexMatch "^[^/@ ]*(//)?[^/@ ]*:[^/@]*@" (toString $value) -}}
{{- fail (printf "settings.%s has a password, which would be visible in the command line: put it into secrets.settings" $name) -}}
{{- end -}}
{{- end -}}
{{- $owners := dict "token" "secrets.token" "token-file" "secrets.token" "insecure" "secrets.token" "config" "secrets.settings"
    "tls-cert" "secrets.tls" "tls-key" "secrets.tls" "secrets-dir" "secrets.sources" "kafka-properties" "secrets.kafka" "data" "storage"
    "http" "service" "amqp" "amqp.enabled" "amqps" "amqp.enabled" "cluster" "cluster.url" "node" "cluster.url" "node-host" "cluster.url"
    "status-http" "cluster.url" -}}
{{- range $name, $owner := $owners -}}
{{- if hasKey $settings $name }}{{ fail (printf "settings.%s is set by the chart: see %s" $name $owner) }}{{ end -}}
{{- end -}}
{{- $limit := dig "limits" "memory" "" .Values.resources -}}
{{- if and $limit (hasKey $settings "memory-max") -}}
{{- $max := include "nixie.bytes" (dict "size" (get $settings "memory-max") "base" 1024) | int64 -}}
{{- if or (eq $max 0) (gt (mul $max 5) (mul (include "nixie.bytes" (dict "size" $limit "base" 1000)) 4)) -}}
{{- fail (printf "settings.memory-max must be a size of at most 80%% of resources.limits.memory (%v); omit it to use 60%%" $limit) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.secrets.kafka (not .Values.cluster.url) }}{{ fail "secrets.kafka requires cluster.url" }}{{ end -}}
{{- end -}}
