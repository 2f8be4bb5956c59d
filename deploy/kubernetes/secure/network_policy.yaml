apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: quorate}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: quorate}
    # The admin port has no login. The proxy checks health there, and Prometheus reads metrics.
    - ports: [{port: 2381}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: quorate-proxy}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
    # Clients are the pods of this namespace, and of those with the label.
    - ports:
        - {port: 2379}
        - {port: 2385}
        - {port: 5432}
        - {port: 6379}
        - {port: 7000}
        - {port: 7233}
        - {port: 9000}
        - {port: 9092}
      from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels: {quorate-client: "true"}
