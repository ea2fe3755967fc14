# See docs/operate/kubernetes.md for the procedures.

image:
  # Required: build the image and push it to your registry.
  repository: ""
  # TAG or TAG@sha256:DIGEST. Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Number of brokers. Without controllers.enabled, nodes 0, 1 and 2 are also the voters of the controller quorum.
# 1 creates a development cluster without replication, which cannot be scaled.
replicas: 3
# Name of the StatefulSet, and prefix of other names. Must not change after the installation.
fullnameOverride: ""
# Default: derived from the namespace and the release name. Must not change after the installation.
clusterId: ""
clusterDomain: cluster.local

# Broker properties. The chart rejects those that it sets itself, such as listeners.
config:
  # With replicas=1, these two values become 1.
  default.replication.factor: 3
  min.insync.replicas: 2
  ottla.auto.balance: true

# The volumes of each broker. Kubernetes does not allow these values to change in a StatefulSet.
storage:
  size: 100Gi
  # Default: the default StorageClass.
  className: ""
  # More log directories, by name. For example: {second: {size: 1Ti, className: fast}}. A volume cannot be removed.
  additionalVolumes: {}

rack:
  # Sets broker.rack to a label of the Kubernetes node, and spreads the Pods over its values.
  # Creates a ClusterRole with read access to Node objects.
  enabled: false
  nodeLabel: topology.kubernetes.io/zone
  # Requires a different zone for each voter.
  spreadVoters: true

# Never schedules two brokers, or two controllers, on the same Kubernetes node. Disable it only for development.
antiAffinity: true
# A restarted node is not ready before this time, so that cached DNS records expire before the next node stops.
readinessDelaySeconds: 30
# RollingUpdate, or OnDelete to choose the order of restarts yourself.
updateStrategy: RollingUpdate
# A broker that is killed before it has flushed its logs must recover them at the next start.
terminationGracePeriodSeconds: 420
# Rejects an upgrade that would remove a broker with replicas, or restart the nodes of a degraded cluster.
upgradeCheck: true
# KafkaTopic and KafkaUser resources for `ottla apply`, which runs after each installation and upgrade.
apply: []

# Settings of the broker Pods. The chart's Jobs use the labels, annotations and scheduling settings too.
pod: &pod
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  labels: {}
  annotations: {}
  nodeSelector: {}
  # Added to the rule of antiAffinity. Jobs use only its nodeAffinity.
  affinity: {}
  tolerations: []
  priorityClassName: ""
  # Of the ServiceAccount, for example for a cloud identity.
  serviceAccountAnnotations: {}
  # Use these for properties with secret values: KAFKA_*, CONNECT_* or KSQL_*.
  env: []
  volumes: []
  volumeMounts: []

controllers:
  # Runs the controller quorum in Pods of its own. Must not change after the installation.
  enabled: false
  # 3 or 5. Must not change after the installation.
  replicas: 3
  # Controllers get the properties in `config`. These take precedence.
  config: {}
  storage:
    size: 10Gi
    className: ""
  # With security.enabled: Secret whose key "users" has a line "NAME: PASSWORD" for each user of the metrics.
  loginsSecret: ""
  # Controllers do not inherit the settings of the broker Pods.
  pod: *pod

# Applies to all Pods. On OpenShift, set the three IDs to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

security:
  # Requires TLS and authentication on every port, and enforces ACLs. A rolling update cannot change this value.
  enabled: false
  # Secret with tls.crt, tls.key and ca.crt of the nodes.
  tlsSecret: ""
  # Subject of that certificate. Anyone who can obtain this subject from the CA is a super user.
  nodeSubject: CN=ottla-node
  # Secret in which each key is a SCRAM user, and its value is the password.
  usersSecret: ""
  superUsers: []

networkPolicy:
  # Closes the controller listener and the internal listener to Pods outside of the release.
  enabled: true
  # Who can reach the other ports of the nodes, as the `from` list of a NetworkPolicy, or `any`.
  # Include Prometheus, and the Pods of Connect and SQL. The default is `any` if Helm finds no other policy.
  clients: []

external:
  # Adds a listener for clients outside of Kubernetes, with a bootstrap Service and one Service for each broker.
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # Advertised host name, in which {id} is the node ID. Default for NodePort: the IP address of the Kubernetes node.
  host: ""
  # For NodePort: the bootstrap port. Broker N uses nodePort + 1 + N.
  nodePort: 30090
  # Of the Services. {id} is the node ID, or "bootstrap".
  annotations: {}
  loadBalancerSourceRanges: []
  # Allows external access without security.enabled.
  allowPlaintext: false

schemaRegistry:
  # Runs in each broker.
  enabled: true

connect:
  enabled: false
  replicas: 2
  # Worker properties.
  config:
    key.converter: org.apache.kafka.connect.json.JsonConverter
    value.converter: org.apache.kafka.connect.json.JsonConverter
    # The brokers' default. A positive value would be capped at the number of brokers that have started so far.
    config.storage.replication.factor: -1
    offset.storage.replication.factor: -1
    status.storage.replication.factor: -1
  # With security.enabled: the workers' Kafka user, which is a key of security.usersSecret.
  user: connect
  # With security.enabled: Secret with tls.crt and tls.key of the REST API, from the nodes' CA.
  tlsSecret: ""
  # With security.enabled: Secret whose key "users" has a line "NAME: PASSWORD" for each user of the REST API.
  loginsSecret: ""
  pod: *pod

# The values have the same meaning as for Connect.
sql:
  enabled: false
  replicas: 1
  config:
    ksql.internal.topic.replicas: -1
  user: sql
  tlsSecret: ""
  loginsSecret: ""
  pod: *pod

monitoring:
  # These two require the Prometheus Operator.
  podMonitor: false
  alerts: false
  # A ConfigMap for Grafana's dashboard sidecar.
  dashboard: false
  # Labels by which Prometheus selects these objects.
  labels: {}
  # With security.enabled: Secret with the username and password of Prometheus.
  loginSecret: ""
