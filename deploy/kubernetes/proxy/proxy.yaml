apiVersion: v1
kind: Service
metadata:
  name: quorate-proxy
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
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: quorate-proxy}
  # The new pod of a machine starts before the old one stops.
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: quorate-proxy}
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
          image: haproxy:2.6
          args: [-f, /etc/quorate/haproxy.cfg]
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # HAProxy needs whole names.
            - {name: DOMAIN, value: "quorate-members.$(NAMESPACE).svc.cluster.local"}
            - {name: NODE1, value: "quorate-0.$(DOMAIN)"}
            - {name: NODE2, value: "quorate-1.$(DOMAIN)"}
            - {name: NODE3, value: "quorate-2.$(DOMAIN)"}
            - {name: LISTEN, value: 0.0.0.0}
            - {name: FOLLOW_DNS, value: "1"}
          ports:
            - {name: status, containerPort: 8404}
          readinessProbe:
            httpGet: {path: /, port: status}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/quorate, readOnly: true}
      volumes:
        - name: configuration
          configMap: {name: quorate-proxy}
