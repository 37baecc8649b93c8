# See docs/operations/kubernetes.md.

image:
  repository: ""  # required: an image built from the Containerfile
  tag: ""  # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []  # names

# The queue defaults that `nixie init` writes: protection with eight attempts. `settings` overrides them. Put `pager`, `chat` and
# `heartbeat` into secrets.settings.
recommended: false

# Server settings by name (docs/reference/settings.md), such as `ambient-credentials: aws`. A list gives several values.
settings: {}

# For each, name an `existing` Secret, or let the chart create one from `files`, a map of file names to contents.
secrets:
  token: {}  # required; the file `token`
  settings: {}  # the file `nixie.conf`, for settings with passwords, such as amqp-user
  tls: {}  # the files `tls.crt` and `tls.key`
  sources: {}  # any files; they become the named secrets of `secrets-dir`
  kafka: {}  # the file `kafka.properties` for the cluster, and the files that it refers to

amqp:
  enabled: true  # on port 5672, or on port 5671 with TLS

cluster:
  url: ""  # kafka://HOST:PORT,HOST:PORT/TOPIC; empty runs a single server
  nodes: 3
  initialize: true  # create the topic when the release is installed

storage:
  size: 10Gi
  className: ""  # default: the default storage class

# The server derives memory-max from the memory limit.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi

probes:
  startupSeconds: 3600  # how long a start may read the log
  livenessSeconds: 180  # how long a running server may be unresponsive

service:
  type: ClusterIP
  annotations: {}

serviceAccount:
  create: true
  name: ""  # default: the name of the StatefulSet
  annotations: {}

podLabels: {}
podAnnotations: {}

# Additions to the server's container, in the form of a pod specification.
env: []
volumes: []
volumeMounts: []

nodeSelector: {}
tolerations: []
affinity: {}  # replaces the rule that keeps the nodes of a cluster on different machines
priorityClassName: ""

# The server runs under any user id. The image's own user has no fixed id, which runAsNonRoot needs.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# Both need the Prometheus Operator.
prometheusRule:
  enabled: false
  labels: {}
  runbookUrl: ""  # the URL of your copy of docs/runbook.md
serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s
  tokenSecret: ""  # required: a Secret whose file `token` is a token with the role monitor
  tlsConfig: {}
