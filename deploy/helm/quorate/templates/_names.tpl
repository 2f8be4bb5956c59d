{{/* Names, ports and the parts that several pods share. */}}

{{/* A cluster has at most this many nodes. */}}
{{- define "quorate.maxNodes" }}32{{ end }}

{{- define "quorate.clientPorts" -}}
- {name: etcd, port: 2379}
- {name: kafka, port: 9092}
- {name: postgres, port: 5432}
- {name: redis, port: 6379}
- {name: redis-cluster, port: 7000}
- {name: temporal, port: 7233}
- {name: s3, port: 9000}
- {name: web, port: 2385}
{{- end }}

{{- define "quorate.outsidePorts" -}}
{{- if .Values.outside.enabled -}}
- {name: kafka-outside, of: kafka, port: 9094, firstNodePort: {{ int .Values.outside.firstNodePorts.kafka }}}
- {name: slots-outside, of: redis-cluster, port: 7004, firstNodePort: {{ int .Values.outside.firstNodePorts.redisCluster }}}
{{- else -}}
[]
{{- end }}
{{- end }}

{{/* The variable of a setting. */}}
{{- define "quorate.variable" }}QUORATE_{{ . | upper | replace "-" "_" }}{{ end }}

{{- define "quorate.secret" }}{{ .Values.security.secret | default .Release.Name }}{{ end }}

{{- define "quorate.image" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
image: {{ .Values.image.repository }}{{ with $tag }}:{{ . }}{{ end }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{- define "quorate.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The fields of each pod that runs the server's image. */}}
{{- define "quorate.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise each start would open a node's private files to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.placement.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.placement.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.placement.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- end }}

{{/* The entries of `env` with which a pod reaches the archive. */}}
{{- define "quorate.archiveVariables" -}}
{{- with .Values.archive -}}
- {name: QUORATE_ARCHIVE, value: {{ quote .location }}}
- {name: QUORATE_ARCHIVE_KEY, value: /etc/quorate-archive/archive.key}
- {name: QUORATE_ARCHIVE_CREDENTIALS, value: {{ empty .credentialsSecret | ternary "instance" "environment" }}}
{{- with .endpoint }}
- {name: QUORATE_ARCHIVE_ENDPOINT, value: {{ quote . }}}
{{- end }}
{{- range .env }}
- {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "quorate.archiveVolume" -}}
- name: archive
  secret: {secretName: {{ .Values.archive.keySecret | default (print .Release.Name "-archive") }}, defaultMode: 288}
{{- end }}
