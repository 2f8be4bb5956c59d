# Gives each pod a name of its own. Members need each other in order to become ready, so the names must resolve before.
apiVersion: v1
kind: Service
metadata:
  name: quorate-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: peer, port: 2380, targetPort: peer}
    - {name: admin, port: 2381, targetPort: admin}
---
# For clients: any member that has caught up.
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  ports:
    - {name: etcd, port: 2379, targetPort: etcd}
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: postgres, port: 5432, targetPort: postgres}
    - {name: redis, port: 6379, targetPort: redis}
    - {name: redis-cluster, port: 7000, targetPort: redis-cluster}
    - {name: temporal, port: 7233, targetPort: temporal}
    - {name: s3, port: 9000, targetPort: s3}
    - {name: web, port: 2385, targetPort: web}
