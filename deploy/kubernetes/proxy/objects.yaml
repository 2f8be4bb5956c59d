# Generated from deploy/helm/quorate by deploy/kubernetes/generate.sh. Do not edit.
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate-proxy
  labels: {app.kubernetes.io/name: quorate-proxy}
data:
  haproxy.cfg: |
    # One address for all pods, for HAProxy 2.6 or newer. It finds the pods under the name in DOMAIN, so scaling does not
    # restart it. deploy/haproxy/haproxy.cfg does the same for fixed nodes, and gives the reasons for the timeouts.
    global
        maxconn 8000
  
    resolvers default
        parse-resolv-conf
        accepted_payload_size 8192
        # The pods keep their connections while the name server is away.
        hold timeout 24d
        hold refused 24d
        hold other 24d
        hold obsolete 5s
  
    defaults
        mode tcp
        balance roundrobin
        timeout connect 2s
        retries 3
        option redispatch 1
        timeout client 24d
        timeout server 24d
        timeout client-fin 30s
        option clitcpka
        clitcpka-idle 60s
        timeout check 2s
        default-server check port 2381 inter 1s fastinter 500ms fall 2 rise 2 on-marked-down shutdown-sessions
        default-server resolvers default init-addr none
    .if defined(SEND_PROXY)
        default-server send-proxy-v2
    .endif
  
    # The servers below have no port, so a connection reaches the port at which it arrived. All protocols can thus share
    # one check of each pod.
    frontend clients
        bind "${LISTEN}:2379,${LISTEN}:5432,${LISTEN}:6379,${LISTEN}:7000,${LISTEN}:7233,${LISTEN}:9000,${LISTEN}:9092"
    .if defined(ONE_SQL_NODE)
        use_backend sql-leader if { dst_port 5432 } { nbsrv(sql-leader) gt 0 }
    .endif
    .if defined(ONE_REDIS_NODE)
        use_backend redis-leader if { dst_port 6379 } { nbsrv(redis-leader) gt 0 }
    .endif
        default_backend ready
  
    # A node is ready if it reaches a majority. A cluster has at most 32 nodes.
    backend ready
        option httpchk GET /readyz
        server-template n 32 "${DOMAIN}"
  
    # A ready node that does not lead passes conditionally (L7OKC): it gets no new connections, and keeps its open ones.
    .if defined(ONE_SQL_NODE)
    backend sql-leader
        option httpchk
        http-check connect default
        http-check send meth GET uri /readyz
        http-check expect status 200
        http-check connect default
        http-check send meth GET uri /readyz/leader/tables
        http-check expect error-status L7OKC status 200
        server-template n 32 "${DOMAIN}"
    .endif
  
    .if defined(ONE_REDIS_NODE)
    backend redis-leader
        option httpchk
        http-check connect default
        http-check send meth GET uri /readyz
        http-check expect status 200
        http-check connect default
        http-check send meth GET uri /readyz/leader/redis
        http-check expect error-status L7OKC status 200
        server-template n 32 "${DOMAIN}"
    .endif
  
    # The console and shared documents also work without a majority.
    listen web
        bind "${LISTEN}:2385"
        option httpchk GET /livez
        server-template n 32 "${DOMAIN}"
  
    # Which nodes are up, and their connections. It has no login and changes nothing.
    frontend status
        bind "${LISTEN}:8404"
        mode http
        timeout client 10s
        stats enable
        stats uri /
---
apiVersion: v1
kind: Service
metadata:
  name: quorate-proxy
  labels: {app.kubernetes.io/name: quorate-proxy}
spec:
  selector: {app.kubernetes.io/name: quorate-proxy}
  ports:
    - {name: etcd, port: 2379}
    - {name: kafka, port: 9092}
    - {name: postgres, port: 5432}
    - {name: redis, port: 6379}
    - {name: redis-cluster, port: 7000}
    - {name: temporal, port: 7233}
    - {name: s3, port: 9000}
    - {name: web, port: 2385}
  # A proxy on the client's machine cannot go silent without the client.
  internalTrafficPolicy: Local
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorate-proxy
  labels: {app.kubernetes.io/name: quorate-proxy}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: quorate-proxy}
  # The new pod of a machine starts before the old one stops.
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: quorate-proxy}
      # HAProxy reads its configuration only when it starts.
      annotations: {checksum/configuration: "bfb26b8e10e8e8e543452c1cebeb760d9340dd99b6c76020497b4704348b7769"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        # The image's user haproxy.
        runAsUser: 99
        runAsGroup: 99
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: haproxy
          image: haproxy:3.2
          args: [-f, /etc/quorate/haproxy.cfg]
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # HAProxy needs a fully qualified name.
            - {name: DOMAIN, value: "quorate-members.$(NAMESPACE).svc.cluster.local"}
            - {name: LISTEN, value: 0.0.0.0}
          ports:
            - {name: status, containerPort: 8404}
          readinessProbe:
            httpGet: {path: /, port: status}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/quorate, readOnly: true}
      volumes:
        - name: configuration
          configMap: {name: quorate-proxy}
