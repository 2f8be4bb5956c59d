{{- $name := .Release.Name }}
{{- $outside := .Values.outside }}
{{- if $outside.enabled }}
{{- /* A stopped cluster keeps the addresses of its founders. */}}
{{- range $number := until (int (.Values.replicas | default .Values.founders)) }}
{{- $pod := printf "%s-%d" $name $number }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-outside
  labels: {app.kubernetes.io/name: {{ $name }}}
  annotations:
    {{- merge (dict) $outside.annotations (dict "external-dns.alpha.kubernetes.io/hostname" (print $pod "." $outside.domain)) | toYaml | nindent 4 }}
spec:
  type: {{ $outside.type }}
  # Clients are sent to a node as soon as it leads, which can be before its pod is ready.
  publishNotReadyAddresses: true
  {{- if eq $outside.type "LoadBalancer" }}
  # Keeps the client's address for the audit log and the NetworkPolicy.
  externalTrafficPolicy: Local
  {{- with $outside.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    {{- range include "quorate.outsidePorts" $ | fromYamlArray }}
    - name: {{ .of }}
      port: {{ .port }}
      targetPort: {{ .name }}
      {{- if eq $outside.type "NodePort" }}
      nodePort: {{ add .firstNodePort $number }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
