{{- /* A hook that is rendered only while the Secret is missing, so that no upgrade, rollback or uninstall touches it. */}}
{{- $name := include "jobnode.fullname" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- $host := include "jobnode.host" . }}
{{- $names := list "localhost" $name (trimSuffix ".svc" $host) $host (printf "%s.%s" $host .Values.clusterDomain) }}
{{- $ca := genCA (printf "jobnode CA %s" (randAlphaNum 8)) 3650 }}
{{- $node := genSignedCert $name (list "127.0.0.1") (concat $names .Values.extraHostNames) 3650 $ca }}
{{- $admin := randAlphaNum 48 }}
{{- $client := randAlphaNum 48 }}
{{- $metrics := randAlphaNum 48 }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.selectorLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $node.Cert }}
  tls.key: {{ b64enc $node.Key }}
  join-token: {{ randAlphaNum 48 | b64enc }}
  api-tokens: {{ printf "%s admin admin\n%s enqueue,pull,own client\n%s own metrics\n" $admin $client $metrics | b64enc }}
  admin-token: {{ b64enc $admin }}
  client-token: {{ b64enc $client }}
  metrics-token: {{ b64enc $metrics }}
{{- end }}
