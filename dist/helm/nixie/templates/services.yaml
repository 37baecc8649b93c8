apiVersion: v1
kind: Service
metadata:
  name: {{ include "nixie.name" . }}
  labels: {{- include "nixie.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "nixie.serverLabels" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "nixie.clientPorts" . | fromYaml }}
    {{- /* A service mesh must not treat the port as HTTP/1.1: it also serves gRPC. */}}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}, appProtocol: tcp}
    {{- end }}
---
# Gives each pod a name, even while it is not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "nixie.name" . }}-nodes
  labels: {{- include "nixie.serverLabels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "nixie.serverLabels" . | nindent 4 }}
  ports:
    {{- range $port, $number := include "nixie.nodePorts" . | fromYaml }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }}, appProtocol: tcp}
    {{- end }}
