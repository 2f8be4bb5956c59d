# Three small nodes that may share a machine, as in kind or minikube. They do not survive the loss of that machine.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - objects.yaml
