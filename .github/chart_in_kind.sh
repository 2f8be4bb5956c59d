#!/bin/bash
# Installs the chart with cert-manager, and changes the release while a client writes through the proxy.
# It needs the images quorate:first and quorate:second, and an empty namespace `shop` as kubectl's default.
set -euxo pipefail
chart=$(dirname "$0")/../deploy/helm/quorate
password=$(openssl rand -hex 16)

as_root() { kubectl exec client -- quorate "$@"; }

upgrade() { helm upgrade quorate "$chart" --reuse-values --timeout 10m --set "$1"; }

count() { kubectl get "$1" --selector app.kubernetes.io/name=quorate --output name | wc --lines; }

acknowledged() { kubectl logs client | grep '^marks/' || true; }

within_minutes() {
    local give_up=$((SECONDS + 60 * $1))
    until "${@:2}"; do
        ((SECONDS < give_up))
        sleep 3
    done
}

has_voters() { [[ $(as_root member list --json | jq 'map(select(.voter)) | length') == "$1" ]]; }

has_more_writes_than() { (($(acknowledged | wc --lines) > $1)); }

has_no_pods() { [[ $(count pods) == 0 ]]; }

takes_an_issuer() {
    echo '{"apiVersion": "cert-manager.io/v1", "kind": "Issuer", "metadata": {"name": "a"}, "spec": {"selfSigned": {}}}' |
        kubectl create --dry-run=server --filename -
}

await_nodes() {
    kubectl rollout status statefulset/quorate --timeout 10m
    within_minutes 5 has_voters "$1"
    within_minutes 2 has_more_writes_than "$(acknowledged | wc --lines)"
    [[ $(count persistentvolumeclaims) == "$1" ]]
}

kubectl create secret generic quorate --from-literal "root-password=$password"
# cert-manager's webhook accepts requests a moment after its Deployment is available.
within_minutes 2 takes_an_issuer
# Five nodes share the three machines of .github/kind.yaml. kind's pods have the addresses 10.244.0.0/16.
helm install quorate "$chart" --wait --timeout 10m --values - <<'VALUES'
image: {tag: first}
security: {certManager: {enabled: true}}
placement: {onePerMachine: false, spreadOverZones: false}
resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {memory: 1Gi}}
storage: {size: 4Gi}
trustedProxies: [10.244.0.0/16]
proxy: {enabled: true, sendProxyProtocol: true}
VALUES

kubectl create --filename - <<'POD'
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  enableServiceLinks: false
  securityContext: {runAsNonRoot: true, runAsUser: 10001, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: quorate:first
      command:
        - bash
        - -c
        - for ((n = 0; ; n++)); do timeout 20 quorate put marks/$n x >/dev/null && echo marks/$n; sleep 0.2; done
      env:
        - {name: QUORATE_ENDPOINTS, value: "quorate-proxy.shop.svc:2379"}
        - {name: QUORATE_CACERT, value: /etc/quorate/ca.crt}
        - {name: QUORATE_USER, value: root}
        - {name: QUORATE_PASSWORD, valueFrom: {secretKeyRef: {name: quorate, key: root-password}}}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: authority, mountPath: /etc/quorate}]
  volumes:
    - {name: authority, secret: {secretName: quorate-tls, items: [{key: ca.crt, path: ca.crt}]}}
POD
kubectl wait --for condition=Ready pod/client --timeout 2m
await_nodes 3

upgrade replicas=5
await_nodes 5

upgrade replicas=0
within_minutes 3 has_no_pods
if upgrade replicas=3; then exit 1; fi
upgrade replicas=5
await_nodes 5

upgrade replicas=3
await_nodes 3

kubectl delete persistentvolumeclaim/data-quorate-0 pod/quorate-0
await_nodes 3

upgrade image.tag=second
await_nodes 3

# The audit log names the client, and not the proxy.
as_root role add audited
address=$(kubectl get pod client --output 'jsonpath={.status.podIP}')
has_logged() { kubectl logs --selector app.kubernetes.io/name=quorate --tail=-1 | grep "address=\"$address:.*audited"; }
within_minutes 1 has_logged

written=$(acknowledged | sort)
stored=$(as_root get marks/ --prefix | grep '^marks/' | sort)
[[ -z $(comm -23 <(echo "$written") <(echo "$stored")) ]]
