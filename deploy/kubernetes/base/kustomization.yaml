# Three members on three machines. docs/operate/containers.md says how to build the image, and what to adapt.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - stateful_set.yaml
  - disruption_budget.yaml
labels:
  - pairs:
      app.kubernetes.io/name: quorate
    includeSelectors: true
