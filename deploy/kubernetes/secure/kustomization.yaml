# The base with TLS, passwords, a network policy, and its members spread over zones.
# It needs the Secret `quorate`; docs/operate/containers.md says how to make it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base
  - network_policy.yaml
patches:
  # In place, because a variable can only refer to earlier ones.
  - target: {kind: StatefulSet, name: quorate}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/env/8/name, value: QUORATE_ADVERTISE_ETCD}
      - {op: replace, path: /spec/template/spec/containers/0/env/8/value, value: "https://$(ADDRESS):2379"}
  - path: stateful_set.yaml
