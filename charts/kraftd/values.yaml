# docs/KUBERNETES.md explains the chart. A release keeps its replicas, its clusterId, and whether it has TLS.

# The number of controllers: 3 or 5.
replicas: 3

# Without a value, the id is derived from the namespace and the name of the release.
clusterId: ""

# The release of your brokers, such as "3.9", if it is older than 4.3. Only the first start reads it.
releaseVersion: ""

image:
  repository: kraftd
  # Without a value, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Keys of server.properties, such as `min.insync.replicas: 2`. Quote a number with more than 15 digits.
config: {}
# More variables for the controllers. Use these for passwords, with valueFrom.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

tls:
  # A Secret with tls.crt, tls.key and ca.crt. With it, the controllers accept only mutual TLS.
  secretName: ""

# Kubernetes refuses to change these for a StatefulSet. To grow a disk, edit its claim.
persistence:
  size: 10Gi
  # Without a value, the default class of the cluster.
  storageClass: ""

# There is no CPU limit, because a throttled controller delays all commits.
resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 1Gi}

# With `required`, no two controllers share a node. They are spread over zones where that is possible.
podAntiAffinity: preferred
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# How long a new controller must be ready before a rollout stops the next one.
minReadySeconds: 5

# With true, the pods run without their controllers, so that you can work on the claims.
stopped: false

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise each start would open all files to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# These two need the Prometheus operator. It usually selects them by a label.
podMonitor:
  enabled: false
  labels: {}
# The rules cover all clusters that a Prometheus scrapes, so one release with them is enough.
alerts:
  enabled: false
  labels: {}

# Three example brokers. They also get `config` and the extra volumes. Their clients use plain text, and need no password.
brokers:
  enabled: false
  image: apache/kafka:4.3.1
  resources:
    requests: {cpu: 100m, memory: 768Mi}
