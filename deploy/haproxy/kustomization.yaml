# Hands the configuration to deploy/kubernetes/proxy.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
  - name: quorate-proxy
    files: [haproxy.cfg]
