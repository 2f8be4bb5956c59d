{{- $name := print .Release.Name "-proxy" }}
{{- $proxy := .Values.proxy }}
{{- if $proxy.enabled }}
{{- if and $proxy.sendProxyProtocol (not .Values.trustedProxies) }}
{{- fail "proxy.sendProxyProtocol needs trustedProxies, because the nodes close a connection with a header from any other address" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
data:
  haproxy.cfg: {{ .Files.Get "files/haproxy.cfg" | toYaml | indent 2 | trim }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    {{- include "quorate.clientPorts" . | nindent 4 }}
  # A proxy on the client's machine cannot go silent without the client.
  internalTrafficPolicy: Local
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  # The new pod of a machine starts before the old one stops.
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ $name }}}
      # HAProxy reads its configuration only when it starts.
      annotations: {checksum/configuration: {{ .Files.Get "files/haproxy.cfg" | sha256sum | quote }}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- with $proxy.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        # The image's user haproxy.
        runAsUser: 99
        runAsGroup: 99
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: haproxy
          image: {{ $proxy.image }}
          args: [-f, /etc/quorate/haproxy.cfg]
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # HAProxy needs a fully qualified name.
            - {name: DOMAIN, value: "{{ .Release.Name }}-members.$(NAMESPACE).svc.{{ .Values.clusterDomain }}"}
            - {name: LISTEN, value: 0.0.0.0}
            {{- range $variable, $isSet := dict "SEND_PROXY" $proxy.sendProxyProtocol "ONE_SQL_NODE" $proxy.oneSqlNode "ONE_REDIS_NODE" $proxy.oneRedisNode }}
            {{- if $isSet }}
            - {name: {{ $variable }}, value: "1"}
            {{- end }}
            {{- end }}
          ports:
            - {name: status, containerPort: 8404}
          readinessProbe:
            httpGet: {path: /, port: status}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- toYaml $proxy.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: configuration, mountPath: /etc/quorate, readOnly: true}
      volumes:
        - name: configuration
          configMap: {name: {{ $name }}}
{{- end }}
