# Generated from deploy/helm/quorate by deploy/kubernetes/generate.sh. Do not edit.
---
# A group survives the loss of one of its three replicas at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
  labels: {app.kubernetes.io/name: quorate}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: quorate}
---
# Gives each pod a name of its own. Nodes need each other in order to become ready, so the names must resolve before.
apiVersion: v1
kind: Service
metadata:
  name: quorate-members
  labels: {app.kubernetes.io/name: quorate}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: quorate}
  ports:
    - {name: peer, port: 2380, targetPort: peer}
    - {name: admin, port: 2381, targetPort: admin}
---
# For clients: any node that has caught up.
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: {app.kubernetes.io/name: quorate}
spec:
  selector: {app.kubernetes.io/name: quorate}
  ports:
    - {name: etcd, port: 2379, targetPort: etcd}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: postgres, port: 5432, targetPort: postgres}
    - {name: redis, port: 6379, targetPort: redis}
    - {name: redis-cluster, port: 7000, targetPort: redis-cluster}
    - {name: temporal, port: 7233, targetPort: temporal}
    - {name: s3, port: 9000, targetPort: s3}
    - {name: web, port: 2385, targetPort: web}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels: {app.kubernetes.io/name: quorate}
spec:
  serviceName: quorate-members
  replicas: 3
  # No node is ready alone, so the second pod must not wait for the first.
  podManagementPolicy: Parallel
  # Kubernetes cannot know whether the cluster still needs a volume.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: quorate}
  # Nothing in the template depends on the number of replicas, so scaling restarts no pod.
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
      annotations:
        prometheus.io/port: "2381"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each start would open a node's private files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: quorate
          image: quorate
          imagePullPolicy: IfNotPresent
          args: [start]
          env:
            - name: QUORATE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ADDRESS, value: "$(QUORATE_NAME).quorate-members.$(NAMESPACE).svc"}
            # A pod with an empty volume founds the cluster, joins it, or replaces its former self.
            - {name: QUORATE_INITIAL_CLUSTER_STATE, value: auto}
            - name: QUORATE_INITIAL_CLUSTER
              value: "quorate-0=quorate-0.quorate-members.$(NAMESPACE).svc:2380,\
                quorate-1=quorate-1.quorate-members.$(NAMESPACE).svc:2380,\
                quorate-2=quorate-2.quorate-members.$(NAMESPACE).svc:2380"
            - {name: QUORATE_INITIAL_ADVERTISE_PEER_URLS, value: "$(ADDRESS):2380"}
            # Below the volume's root, which belongs to another user and may hold lost+found.
            - {name: QUORATE_DATA_DIR, value: /var/lib/quorate/data}
            - {name: QUORATE_PEER, value: "0.0.0.0:2380"}
            - {name: QUORATE_ADMIN, value: "0.0.0.0:2381"}
            - {name: QUORATE_ETCD, value: "0.0.0.0:2379"}
            - {name: QUORATE_ADVERTISE_ETCD, value: "http://$(ADDRESS):2379"}
            - {name: QUORATE_KAFKA, value: "0.0.0.0:9092"}
            - {name: QUORATE_ADVERTISE_KAFKA, value: "$(ADDRESS):9092"}
            - {name: QUORATE_POSTGRES, value: "0.0.0.0:5432"}
            - {name: QUORATE_ADVERTISE_POSTGRES, value: "$(ADDRESS):5432"}
            - {name: QUORATE_REDIS, value: "0.0.0.0:6379"}
            - {name: QUORATE_ADVERTISE_REDIS, value: "$(ADDRESS):6379"}
            - {name: QUORATE_REDIS_CLUSTER, value: "0.0.0.0:7000"}
            - {name: QUORATE_ADVERTISE_REDIS_CLUSTER, value: "$(ADDRESS):7000"}
            - {name: QUORATE_TEMPORAL, value: "0.0.0.0:7233"}
            - {name: QUORATE_ADVERTISE_TEMPORAL, value: "$(ADDRESS):7233"}
            - {name: QUORATE_S3, value: "0.0.0.0:9000"}
            - {name: QUORATE_ADVERTISE_S3, value: "$(ADDRESS):9000"}
            - {name: QUORATE_WEB, value: "0.0.0.0:2385"}
            - {name: QUORATE_ADVERTISE_WEB, value: "$(ADDRESS):2385"}
          ports:
            - {name: peer, containerPort: 2380}
            - {name: admin, containerPort: 2381}
            - {name: etcd, containerPort: 2379}
            - {name: kafka, containerPort: 9092}
            - {name: postgres, containerPort: 5432}
            - {name: redis, containerPort: 6379}
            - {name: redis-cluster, containerPort: 7000}
            - {name: temporal, containerPort: 7233}
            - {name: s3, containerPort: 9000}
            - {name: web, containerPort: 2385}
          # An update goes on to the next pod once this one has what all its groups have committed. The check takes up
          # to two seconds. There is no liveness probe: a node that cannot go on ends by itself, and a restart would
          # only set back one that is copying its data.
          readinessProbe:
            httpGet: {path: /readyz/caught_up, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          # The Service needs a moment to stop sending new clients here. SIGTERM then hands over all groups.
          # The node stays a member, because this hook cannot tell a restart from a removal.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {app.kubernetes.io/name: quorate}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
