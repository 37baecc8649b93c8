{{- include "nixie.validate" . }}
{{- $name := include "nixie.name" . }}
{{- $isCluster := not (empty .Values.cluster.url) }}
{{- $ports := include "nixie.nodePorts" . | fromYaml }}
{{- $secrets := .Values.secrets }}
{{- $scheme := empty $secrets.tls | ternary "HTTP" "HTTPS" }}
{{- /* The kubelet would send the pod's address, which the setting http-names does not allow. */}}
{{- $headers := "[{name: Host, value: localhost}]" }}
{{- $ownPort := $isCluster | ternary "status" "http" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "nixie.serverLabels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $isCluster | ternary .Values.cluster.nodes 1 }}
  # A node that cannot start must not keep the others from starting.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "nixie.serverLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "nixie.serverLabels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations: {{- merge (dict "checksum/secrets" (toJson $secrets | sha256sum)) (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- include "nixie.pod" . | nindent 6 }}
      # Requests in progress get 25 s.
      terminationGracePeriodSeconds: 60
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else if $isCluster }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "nixie.serverLabels" . | nindent 18 }}
      {{- end }}
      containers:
        - name: nixie
          {{- include "nixie.container" . | nindent 10 }}
            - {name: data, mountPath: /var/lib/nixie}
          command: [nixie, serve]
          args:
            # A subdirectory belongs to the server's user, unlike the root of the volume.
            - --data=/var/lib/nixie/data
            - --token-file=/etc/nixie/secrets/token/token
            {{- range $port, $number := $ports }}
            - --{{ eq $port "status" | ternary "status-http" $port }}=0.0.0.0:{{ $number }}
            {{- end }}
            {{- if not $ports.amqp }}
            - --amqp=off
            {{- end }}
            {{- if $secrets.settings }}
            - --config=/etc/nixie/secrets/settings/nixie.conf
            {{- end }}
            {{- if $secrets.tls }}
            - --tls-cert=/etc/nixie/secrets/tls/tls.crt
            - --tls-key=/etc/nixie/secrets/tls/tls.key
            {{- end }}
            {{- if $secrets.sources }}
            - --secrets-dir=/etc/nixie/secrets/sources
            {{- end }}
            {{- if $isCluster }}
            - --cluster={{ .Values.cluster.url }}
            - --node=$(POD_NAME)
            # After a restart, DNS caches would still return the pod's former address.
            - --node-host=$(POD_IP)
            {{- end }}
            {{- if $secrets.kafka }}
            - --kafka-properties=/etc/nixie/secrets/kafka/kafka.properties
            {{- end }}
            {{- if .Values.recommended }}
            - --default.protect=true
            - --default.max_retries=8
            {{- end }}
            {{- with include "nixie.settings" . }}{{ trim . | nindent 12 }}{{ end }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            {{- range $port, $number := $ports }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          # In a cluster, the client port describes the leader, so only the status port shows whether this process is alive.
          startupProbe:
            httpGet: {path: /healthz, port: {{ $ownPort }}, scheme: {{ $scheme }}, httpHeaders: {{ $headers }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div .Values.probes.startupSeconds 2 }}
          livenessProbe:
            httpGet: {path: /healthz, port: {{ $ownPort }}, scheme: {{ $scheme }}, httpHeaders: {{ $headers }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: {{ div .Values.probes.livenessSeconds 10 }}
          # Not /readyz: it fails on a full disk, which only consumers that reach the server can empty.
          readinessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}, httpHeaders: {{ $headers }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
