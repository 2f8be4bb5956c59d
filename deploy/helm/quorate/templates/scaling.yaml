{{- /*
The hooks that keep the membership in step with the replicas; files/scale.sh has the steps.

A rollback runs the hooks as an earlier revision rendered them, so they read the state when they run, and not by `lookup`.
A release with no replicas has no hooks, and thus cannot remove or delete anything.
*/}}
{{- define "quorate.hook" -}}
labels: {app.kubernetes.io/name: {{ .name }}}
annotations:
  helm.sh/hook: {{ .events | default "pre-install,pre-upgrade,pre-rollback,post-upgrade,post-rollback" }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- if .events }}
  helm.sh/hook-weight: "1"
  helm.sh/hook-output-log-policy: hook-failed
  {{- end }}
{{- end }}

{{- if .Values.replicas }}
{{- $release := .Release.Name }}
{{- $name := print $release "-scaling" }}
{{- $security := .Values.security }}
{{- $pods := list }}
{{- $claims := list }}
{{- range until (include "quorate.maxNodes" . | int) }}
{{- $pods = append $pods (printf "%s-%d" $release .) }}
{{- $claims = append $claims (printf "data-%s-%d" $release .) }}
{{- end }}
{{- $endpoints := list }}
{{- range slice $pods 0 (int .Values.replicas) }}
{{- $endpoints = append $endpoints (printf "%s.%s-members.$(NAMESPACE).svc:2379" . $release) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "quorate.hook" (dict "name" $name) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- include "quorate.hook" (dict "name" $name) | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [list], resourceNames: [{{ $release }}]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [patch, delete], resourceNames: {{ toJson $claims }}}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete], resourceNames: {{ toJson $pods }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- include "quorate.hook" (dict "name" $name) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "quorate.hook" (dict "name" $name) | nindent 2 }}
data:
  scale.sh: {{ .Files.Get "files/scale.sh" | toYaml | indent 2 | trim }}
{{- range $phase, $events := dict "before" "pre-install,pre-upgrade,pre-rollback" "after" "post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $phase }}
  {{- include "quorate.hook" (dict "name" $name "events" $events) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ int $.Values.scaling.timeoutSeconds }}
  # A failed Job keeps its log for a day.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ $name }}}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      {{- include "quorate.pod" $ | nindent 6 }}
      containers:
        - name: scale
          {{- include "quorate.image" $ | nindent 10 }}
          command: [bash, /etc/quorate-scaling/scale.sh, {{ $phase }}]
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: RELEASE, value: {{ $release }}}
            - {name: REPLICAS, value: {{ int $.Values.replicas | quote }}}
            - {name: FOUNDERS, value: {{ int $.Values.founders | quote }}}
            - {name: QUORATE_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
            {{- if $security.enabled }}
            - {name: QUORATE_USER, value: root}
            - {name: QUORATE_CACERT, value: /etc/quorate/ca.pem}
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          {{- include "quorate.containerSecurity" $ | nindent 10 }}
          volumeMounts:
            - {name: script, mountPath: /etc/quorate-scaling, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if $security.enabled }}
            - {name: secret, mountPath: /etc/quorate, readOnly: true}
            {{- end }}
      volumes:
        - {name: script, configMap: {name: {{ $name }}}}
        - {name: tmp, emptyDir: {}}
        {{- if $security.enabled }}
        # The hook gets no private key. Before the first installation, cert-manager has not issued anything yet.
        - name: secret
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: {{ include "quorate.secret" $ }}
                  optional: true
                  items: [{key: root-password, path: root-password}]
              - secret:
                  optional: true
                  {{- if $security.certManager.enabled }}
                  name: {{ $release }}-tls
                  items: [{key: ca.crt, path: ca.pem}]
                  {{- else }}
                  name: {{ include "quorate.secret" $ }}
                  items: [{key: ca.pem, path: ca.pem}]
                  {{- end }}
        {{- end }}
{{- end }}
{{- end }}
