{{- /* These are hooks, rendered only when they must be written, so that no other upgrade, rollback or uninstall touches them. */}}
{{- define "jobnode.secretMetadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "jobnode.selectorLabels" . | nindent 2 }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
{{- end }}
{{- $name := include "jobnode.fullname" . }}
{{- $tokens := lookup "v1" "Secret" .Release.Namespace $name }}

{{- if not (or .Values.existingSecret .Values.tls.existingSecret .Values.tls.issuerRef) }}
{{- $names := include "jobnode.certificateNames" . | fromYaml }}
{{- $checksum := toJson $names | sha256sum }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" $name) }}
{{- $current := lookup "v1" "Secret" .Release.Namespace (printf "%s-tls" $name) }}
{{- $hasNames := eq (dig "metadata" "annotations" "checksum/names" "" $current) $checksum }}

{{- /* Chart 0.14 stored the certificate with the tokens. Its running pods would distrust one from a new CA. */}}
{{- if and (not $stored) (not $current) (dig "data" "tls.crt" "" $tokens) }}
{{- fail (print "The Secret " $name " has the certificate of chart 0.14. Nothing was changed. Deploy the chart of 0.34 first.") }}
{{- end }}

{{- $ca := dict }}
{{- $node := dict }}
{{- if $stored }}
{{- $ca = buildCustomCert (index $stored.data "ca.crt") (index $stored.data "ca.key") }}
{{- else }}
{{- $ca = genCA (printf "jobnode CA %s" (randAlphaNum 8)) 3650 }}
{{- end }}
{{- $trusted := $ca.Cert }}
{{- if and $current (not $stored) }}
{{- /* Nodes and clients must trust a new CA before it signs anything, so the current certificate stays for now. */}}
{{- if not $hasNames }}
{{- fail "This upgrade adds a CA that no node trusts yet. Keep the current extraHostNames, and change them in the next one." }}
{{- end }}
{{- $trusted = print $ca.Cert (index $current.data "ca.crt" | b64dec) }}
{{- $node = dict "Cert" (index $current.data "tls.crt" | b64dec) "Key" (index $current.data "tls.key" | b64dec) }}
{{- else if not $hasNames }}
{{- /* Apple's systems reject more than 825 days, and count both the first and the last second. */}}
{{- $node = genSignedCert $name $names.ipAddresses $names.dnsNames 824 $ca }}
{{- end }}

{{- if $node }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-tls
  {{- include "jobnode.secretMetadata" . | nindent 2 }}
    # First, because a stored CA counts as trusted.
    helm.sh/hook-weight: "-1"
    checksum/names: {{ $checksum | quote }}
type: kubernetes.io/tls
data:
  ca.crt: {{ b64enc $trusted }}
  tls.crt: {{ b64enc $node.Cert }}
  tls.key: {{ b64enc $node.Key }}
{{- end }}
{{- if not $stored }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-ca
  {{- include "jobnode.secretMetadata" . | nindent 2 }}
data:
  ca.crt: {{ b64enc $trusted }}
  ca.key: {{ b64enc $ca.Key }}
{{- end }}
{{- end }}

{{- if not (or .Values.existingSecret $tokens) }}
{{- $admin := randAlphaNum 48 }}
{{- $client := randAlphaNum 48 }}
{{- $metrics := randAlphaNum 48 }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "jobnode.secretMetadata" . | nindent 2 }}
data:
  join-token: {{ randAlphaNum 48 | b64enc }}
  api-tokens: {{ printf "%s admin admin\n%s enqueue,pull,own client\n%s own metrics\n" $admin $client $metrics | b64enc }}
  admin-token: {{ b64enc $admin }}
  client-token: {{ b64enc $client }}
  metrics-token: {{ b64enc $metrics }}
{{- end }}
