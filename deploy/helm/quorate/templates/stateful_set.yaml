{{- $name := .Release.Name }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$" $name) }}
{{- fail "the release's name becomes that of Services and Jobs, so it must be a DNS label of at most 40 characters that begins with a letter" }}
{{- end }}
{{- $security := .Values.security }}
{{- $ports := include "quorate.clientPorts" . | fromYamlArray }}
{{- $outside := include "quorate.outsidePorts" . | fromYamlArray }}
{{- $hasNodePorts := and $outside (eq .Values.outside.type "NodePort") }}
{{- $founders := list }}
{{- range until (int .Values.founders) }}
{{- $founders = append $founders (printf "%s-%d=%s-%d.%s-members.$(NAMESPACE).svc:2380" $name . $name . $name) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ int .Values.replicas }}
  # No node is ready alone, so the second pod must not wait for the first.
  podManagementPolicy: Parallel
  # Kubernetes cannot know whether the cluster still needs a volume.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  # Nothing in the template depends on the number of replicas, so scaling restarts no pod.
  template:
    metadata:
      labels:
        {{- merge (dict "app.kubernetes.io/name" $name) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict) .Values.podAnnotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "2381") | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      {{- if .Values.archive.location }}
      serviceAccountName: {{ $name }}
      {{- end }}
      {{- include "quorate.pod" . | nindent 6 }}
      {{- if .Values.placement.onePerMachine }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: {{ $name }}}
      {{- end }}
      {{- if .Values.placement.spreadOverZones }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}}
      {{- end }}
      containers:
        - name: quorate
          {{- include "quorate.image" . | nindent 10 }}
          {{- if $hasNodePorts }}
          # Kubernetes cannot add the pod's number to a port.
          command:
            - bash
            - -c
            - |
              {{- range $outside }}
              {{ include "quorate.variable" (print "advertise-" .of) }}+=",outside=$QUORATE_NAME.{{ $.Values.outside.domain }}:$$(({{ int .firstNodePort }} + ${QUORATE_NAME##*-}))"
              {{- end }}
              exec quorate "$@"
            - quorate
          {{- end }}
          args: [start]
          env:
            - name: QUORATE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ADDRESS, value: "$(QUORATE_NAME).{{ $name }}-members.$(NAMESPACE).svc"}
            # A pod with an empty volume founds the cluster, joins it, or replaces its former self.
            - {name: QUORATE_INITIAL_CLUSTER_STATE, value: auto}
            - name: QUORATE_INITIAL_CLUSTER
              value: "{{ join ",\\\n                " $founders }}"
            - {name: QUORATE_INITIAL_ADVERTISE_PEER_URLS, value: "$(ADDRESS):2380"}
            # Below the volume's root, which belongs to another user and may hold lost+found.
            - {name: QUORATE_DATA_DIR, value: /var/lib/quorate/data}
            - {name: QUORATE_PEER, value: "0.0.0.0:2380"}
            - {name: QUORATE_ADMIN, value: "0.0.0.0:2381"}
            {{- range $inside := $ports }}
            {{- $listen := printf "0.0.0.0:%d" (int .port) }}
            {{- $advertise := printf "$(ADDRESS):%d" (int .port) }}
            {{- if eq .name "etcd" }}
            {{- $advertise = print (ternary "https://" "http://" $security.enabled) $advertise }}
            {{- end }}
            {{- range $outside }}
            {{- if eq .of $inside.name }}
            {{- $listen = printf "%s,outside=0.0.0.0:%d" $listen (int .port) }}
            {{- if not $hasNodePorts }}
            {{- $advertise = printf "%s,outside=$(QUORATE_NAME).%s:%d" $advertise $.Values.outside.domain (int .port) }}
            {{- end }}
            {{- end }}
            {{- end }}
            - {name: {{ include "quorate.variable" .name }}, value: {{ quote $listen }}}
            - {name: {{ include "quorate.variable" (print "advertise-" .name) }}, value: {{ quote $advertise }}}
            {{- end }}
            {{- if $security.enabled }}
            - {name: QUORATE_INITIAL_ROOT_PASSWORD_FILE, value: /etc/quorate/root-password}
            - {name: QUORATE_CERT_FILE, value: /etc/quorate/node.pem}
            - {name: QUORATE_KEY_FILE, value: /etc/quorate/node-key.pem}
            - {name: QUORATE_PEER_CERT_FILE, value: /etc/quorate/node.pem}
            - {name: QUORATE_PEER_KEY_FILE, value: /etc/quorate/node-key.pem}
            - {name: QUORATE_PEER_TRUSTED_CA_FILE, value: /etc/quorate/ca.pem}
            - {name: QUORATE_ACCEPT_JOINS, value: {{ quote $security.acceptJoins }}}
            # For commands that run in the pod.
            - {name: QUORATE_ENDPOINTS, value: "$(ADDRESS):2379"}
            - {name: QUORATE_CACERT, value: /etc/quorate/ca.pem}
            {{- end }}
            {{- with .Values.trustedProxies }}
            - {name: QUORATE_TRUSTED_PROXIES, value: {{ join "," . | quote }}}
            {{- end }}
            {{- if .Values.archive.location }}
            {{- include "quorate.archiveVariables" . | nindent 12 }}
            - {name: QUORATE_ARCHIVE_KEEP, value: {{ quote .Values.archive.keep }}}
            {{- end }}
            {{- range $setting, $value := .Values.settings }}
            {{- /* toJson writes a large number without an exponent. */}}
            - {name: {{ include "quorate.variable" $setting }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
            {{- end }}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          {{- if and .Values.archive.location .Values.archive.credentialsSecret }}
          envFrom:
            - secretRef: {name: {{ .Values.archive.credentialsSecret }}}
          {{- end }}
          ports:
            - {name: peer, containerPort: 2380}
            - {name: admin, containerPort: 2381}
            {{- range concat $ports $outside }}
            - {name: {{ .name }}, containerPort: {{ .port }}}
            {{- end }}
          # An update goes on to the next pod once this one has what all its groups have committed. The check takes up
          # to two seconds. There is no liveness probe: a node that cannot go on ends by itself, and a restart would
          # only set back one that is copying its data.
          readinessProbe:
            httpGet: {path: /readyz/caught_up, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          # The Service needs a moment to stop sending new clients here. SIGTERM then hands over all groups.
          # The node stays a member, because this hook cannot tell a restart from a removal.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- include "quorate.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: tmp, mountPath: /tmp}
            {{- if $security.enabled }}
            - {name: secret, mountPath: /etc/quorate, readOnly: true}
            {{- end }}
            {{- if .Values.archive.location }}
            - {name: archive, mountPath: /etc/quorate-archive, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if $security.enabled }}
        # A renewed certificate reaches running pods by itself. The mode is 0440.
        - name: secret
          {{- if $security.certManager.enabled }}
          projected:
            defaultMode: 288
            sources:
              - secret:
                  name: {{ include "quorate.secret" . }}
                  items: [{key: root-password, path: root-password}]
              - secret:
                  name: {{ $name }}-tls
                  items:
                    - {key: ca.crt, path: ca.pem}
                    - {key: tls.crt, path: node.pem}
                    - {key: tls.key, path: node-key.pem}
          {{- else }}
          secret: {secretName: {{ include "quorate.secret" . }}, defaultMode: 288}
          {{- end }}
        {{- end }}
        {{- if .Values.archive.location }}
        {{- include "quorate.archiveVolume" . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {app.kubernetes.io/name: {{ $name }}}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
