# The base with TLS, passwords, a network policy, and its nodes spread over zones.
# It needs the Secret `quorate`; docs/operate/containers.md says how to make it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - objects.yaml
