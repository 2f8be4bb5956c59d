{{- $name := .Release.Name }}
{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}}
    # The admin port has no login. The proxy checks health there, and Prometheus reads metrics.
    - ports: [{port: 2381}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}-proxy}
        {{- with $policy.monitoring }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports:
        {{- range include "quorate.clientPorts" . | fromYamlArray }}
        - {port: {{ .port }}}
        {{- end }}
      from:
        - podSelector:
            matchExpressions:
              - {key: app.kubernetes.io/name, operator: In, values: [{{ $name }}, {{ $name }}-proxy, {{ $name }}-scaling]}
        {{- with $policy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with include "quorate.outsidePorts" . | fromYamlArray }}
    - ports:
        {{- range . }}
        - {port: {{ .port }}}
        {{- end }}
      {{- with $.Values.outside.sourceRanges }}
      from:
        {{- range . }}
        - ipBlock: {cidr: {{ quote . }}}
        {{- end }}
      {{- end }}
    {{- end }}
{{- if .Values.proxy.enabled }}
---
# Without this policy, every pod could reach the nodes through the proxy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-proxy
  labels: {app.kubernetes.io/name: {{ $name }}-proxy}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}-proxy}
  policyTypes: [Ingress]
  {{- with $policy.clients }}
  ingress:
    - ports:
        {{- range include "quorate.clientPorts" $ | fromYamlArray }}
        - {port: {{ .port }}}
        {{- end }}
      from:
        {{- toYaml . | nindent 8 }}
  {{- end }}
{{- end }}
{{- end }}
