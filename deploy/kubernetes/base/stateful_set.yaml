apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-members
  # QUORATE_INITIAL_CLUSTER names these three. Another number here neither adds nor removes a member.
  replicas: 3
  # No member is ready alone, so the second pod must not wait for the first.
  podManagementPolicy: Parallel
  template:
    metadata:
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "2381"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Otherwise each start would open the member's private files to the group.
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
            - name: QUORATE_INITIAL_CLUSTER
              value: "quorate-0=quorate-0.quorate-members.$(NAMESPACE).svc:2380,\
                quorate-1=quorate-1.quorate-members.$(NAMESPACE).svc:2380,\
                quorate-2=quorate-2.quorate-members.$(NAMESPACE).svc:2380"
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
            - {name: etcd, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: admin, containerPort: 2381}
            - {name: web, containerPort: 2385}
            - {name: kafka, containerPort: 9092}
            - {name: postgres, containerPort: 5432}
            - {name: redis, containerPort: 6379}
            - {name: redis-cluster, containerPort: 7000}
            - {name: temporal, containerPort: 7233}
            - {name: s3, containerPort: 9000}
          # An update goes on to the next pod once this one has what all its groups have committed. The check takes up
          # to two seconds. There is no liveness probe: a node that cannot go on ends by itself, and a restart would
          # only set back one that is copying its data.
          readinessProbe:
            httpGet: {path: /readyz/caught_up, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          # The Service needs a moment to stop sending new clients here. SIGTERM then hands over all groups.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          # Caches and buffers follow the limit. So do the child processes for shared documents.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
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
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
