{{- $name := .Release.Name -}}
# Gives each pod a name of its own. Nodes need each other in order to become ready, so the names must resolve before.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: peer, port: 2380, targetPort: peer}
    - {name: admin, port: 2381, targetPort: admin}
---
# For clients: any node that has caught up.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    {{- range include "quorate.clientPorts" . | fromYamlArray }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
    {{- end }}
