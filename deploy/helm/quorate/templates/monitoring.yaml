{{- $name := .Release.Name }}
{{- $labels := merge (dict) .Values.monitoring.labels (dict "app.kubernetes.io/name" $name) }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  podMetricsEndpoints:
    - port: admin
      relabelings:
        # The alerts and the dashboard expect this job.
        - {action: replace, targetLabel: job, replacement: quorate}
        # A pod's address changes with each restart, but its name does not.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  groups:
    {{- range $path, $_ := .Files.Glob "alerts/*.yaml" }}
    {{- ($.Files.Get $path | fromYaml).groups | toYaml | nindent 4 }}
    {{- else }}
    {{- fail "the chart's folder `alerts` is empty: it must be a link to packaging/prometheus" }}
    {{- end }}
{{- end }}
