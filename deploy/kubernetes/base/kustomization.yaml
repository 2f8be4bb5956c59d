# Three nodes on three machines. docs/operate/containers.md says how to build the image, and what to adapt.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - objects.yaml
