# docs/operate/containers.md explains the tasks. All objects are named after the release.

# The number of nodes. An upgrade adds or removes nodes to match it. 0 stops all pods, and keeps all nodes and volumes.
replicas: 3
# The first pods, which found the cluster together. The first installation needs at least this many replicas.
# Leave it unchanged when you scale, because a change restarts all pods.
founders: 3

image:
  repository: quorate
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

security:
  # false turns off TLS and passwords. A new node then waits for `quorate member add`.
  enabled: true
  # The Secret with root-password. Without cert-manager, it also has ca.pem, node.pem and node-key.pem, as a host's
  # folder from `quorate init` does. The default is the release's name.
  secret: ""
  # Whether a pod with the nodes' certificate may join the cluster, or replace its former self.
  acceptJoins: true
  certManager:
    enabled: false
    # An issuer that fills ca.crt, such as {kind: ClusterIssuer, name: internal}. Every certificate of its CA is
    # trusted on the peer port. By default, the chart creates a CA for this release alone.
    issuerRef: {}
    # Further names for the certificate, such as a load balancer's.
    dnsNames: []
    duration: 2160h

# Further settings of `quorate start`, such as {postgres-version: 17, log-format: json}.
settings: {}
# Further variables of the nodes, in the form of a container's `env`.
env: []
# The addresses or networks of proxies that may name a connection's client in a PROXY protocol header.
trustedProxies: []

# Caches and buffers follow the memory limit. So do the child processes for shared documents.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}
# Kubernetes does not allow an upgrade to change these.
storage:
  size: 20Gi
  className: ""

placement:
  onePerMachine: true
  # Machines without a zone label then get no node.
  spreadOverZones: true
  # These three also apply to the hooks and to the archive's verification.
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
podLabels: {}
podAnnotations: {}
clusterDomain: cluster.local

scaling:
  # The hook that removes nodes fails after this time. Give `helm upgrade` a longer --timeout.
  timeoutSeconds: 3600

disruptionBudget:
  enabled: true

networkPolicy:
  enabled: true
  # The peers that may reach the client ports of the nodes and of the proxy.
  clients:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: {quorate-client: "true"}
  # The peers that may reach the admin port, which has no login.
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}

# HAProxy on each machine, behind the Service RELEASE-proxy. It closes the connections to a pod that has gone silent.
proxy:
  enabled: false
  image: haproxy:3.2
  # Send each client's address to the nodes. trustedProxies must cover the proxy's pods.
  sendProxyProtocol: false
  # Send new connections to the leader of tables, or of Redis keys, instead of round robin.
  oneSqlNode: false
  oneRedisNode: false
  tolerations: []
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}

# A Service for each pod, for Kafka and Redis Cluster clients outside Kubernetes.
outside:
  enabled: false
  # These clients are told POD.DOMAIN, so that name must lead to the pod's Service.
  domain: ""
  # LoadBalancer serves the ports 9094 and 7004. With NodePort, each pod adds its number to the first ports below.
  type: LoadBalancer
  firstNodePorts: {kafka: 31000, redisCluster: 31100}
  annotations: {}
  # The networks of these clients. The default admits all.
  sourceRanges: []

# These objects need the Prometheus operator.
monitoring:
  podMonitor: false
  alerts: false
  # The labels by which your Prometheus selects both objects.
  labels: {}

archive:
  # s3://BUCKET/PREFIX, gs://… or az://… turns the archive on.
  location: ""
  endpoint: ""
  keep: 14d
  # The Secret whose entry archive.key comes from `quorate archive keygen`. The default is RELEASE-archive.
  keySecret: ""
  # A Secret with variables such as AWS_ACCESS_KEY_ID. Without one, the pods use the role of their ServiceAccount.
  credentialsSecret: ""
  # Further variables of the nodes and of the verification, such as AWS_REGION.
  env: []
  # The annotations that bind the ServiceAccount to a role of your cloud.
  serviceAccountAnnotations: {}
  verify:
    # An empty schedule turns the verification off.
    schedule: "17 3 * * 0"
    # Also restore the latest cut, which needs temporary space for the largest Raft group.
    replay: true
    resources:
      requests: {cpu: 500m, memory: 1Gi}
      limits: {memory: 2Gi}
