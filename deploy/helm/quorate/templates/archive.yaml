{{- $name := .Release.Name }}
{{- $archive := .Values.archive }}
{{- if $archive.location -}}
# The identity of the nodes and of the verification at the store. It has no permissions in Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
  {{- with $archive.serviceAccountAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
automountServiceAccountToken: false
{{- if $archive.verify.schedule }}
---
# Only a verification notices that an object in the store has changed. It does not need the cluster.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-verify
  labels: {app.kubernetes.io/name: {{ $name }}-verify}
spec:
  schedule: {{ quote $archive.verify.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # The command itself waits for a store that is away.
      backoffLimit: 0
      template:
        metadata:
          labels: {{ merge (dict "app.kubernetes.io/name" (print $name "-verify")) .Values.podLabels | toJson }}
        spec:
          restartPolicy: Never
          serviceAccountName: {{ $name }}
          {{- include "quorate.pod" . | nindent 10 }}
          containers:
            - name: verify
              {{- include "quorate.image" . | nindent 14 }}
              args: [archive, verify{{ if $archive.verify.replay }}, --replay{{ end }}]
              env:
                {{- include "quorate.archiveVariables" . | nindent 16 }}
              {{- with $archive.credentialsSecret }}
              envFrom:
                - secretRef: {name: {{ . }}}
              {{- end }}
              resources: {{ toJson $archive.verify.resources }}
              {{- include "quorate.containerSecurity" . | nindent 14 }}
              volumeMounts:
                - {name: tmp, mountPath: /tmp}
                - {name: archive, mountPath: /etc/quorate-archive, readOnly: true}
          volumes:
            - {name: tmp, emptyDir: {}}
            {{- include "quorate.archiveVolume" . | nindent 12 }}
{{- end }}
{{- end }}
