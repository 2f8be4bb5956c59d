# Beside another overlay: the Service quorate-proxy, which also closes the connections to a pod that has gone silent.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - objects.yaml
