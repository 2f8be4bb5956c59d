# The fields that Kubernetes does not let an update change, as the overlays had them before they came from the chart.
# `trial` asked for 4Gi. chart_objects.py applies the current overlays over these objects.
apiVersion: v1
kind: Service
metadata: {name: quorate-members}
spec: {clusterIP: None, selector: {app.kubernetes.io/name: quorate}, ports: [{name: peer, port: 2380}]}
---
apiVersion: v1
kind: Service
metadata: {name: quorate}
spec: {ports: [{name: etcd, port: 2379}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: quorate}
spec:
  serviceName: quorate-members
  podManagementPolicy: Parallel
  selector: {matchLabels: {app.kubernetes.io/name: quorate}}
  template:
    metadata: {labels: {app.kubernetes.io/name: quorate}}
    spec: {containers: [{name: quorate, image: quorate}]}
  volumeClaimTemplates:
    - metadata: {name: data, labels: {app.kubernetes.io/name: quorate}}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: quorate-proxy}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: quorate-proxy}}
  template:
    metadata: {labels: {app.kubernetes.io/name: quorate-proxy}}
    spec: {containers: [{name: haproxy, image: haproxy}]}
