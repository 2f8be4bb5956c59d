{{- $name := .Release.Name }}
{{- $manager := .Values.security.certManager }}
{{- if and .Values.security.enabled $manager.enabled -}}
# All pods share this certificate, for clients and for each other.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  secretName: {{ $name }}-tls
  duration: {{ $manager.duration }}
  subject: {organizations: [{{ $name }}]}
  dnsNames:
    {{- range list $name (print $name "-proxy") (printf "*.%s-members" $name) }}
    - "{{ . }}.{{ $.Release.Namespace }}.svc"
    - "{{ . }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}"
    {{- end }}
    {{- if .Values.outside.enabled }}
    - "*.{{ .Values.outside.domain }}"
    {{- end }}
    {{- range $manager.dnsNames }}
    - {{ quote . }}
    {{- end }}
  usages: [digital signature, server auth, client auth]
  # A node that reads the files during a renewal still finds a matching key.
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Never}
  issuerRef: {{ $manager.issuerRef | default (dict "kind" "Issuer" "name" (print $name "-ca")) | toJson }}
{{- if not $manager.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  secretName: {{ $name }}-ca
  isCA: true
  commonName: {{ $name }}-ca
  duration: 87600h
  # With a new key, nodes would distrust each other until all had a new certificate.
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  ca: {secretName: {{ $name }}-ca}
{{- end }}
{{- end }}
