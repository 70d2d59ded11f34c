{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "jobnode.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (dict) .Values.serviceMonitor.labels (include "jobnode.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "jobnode.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: https
      scheme: https
      tlsConfig:
        serverName: {{ include "jobnode.host" . }}
        ca: {secret: {name: {{ include "jobnode.tlsSecretName" . | quote }}, key: ca.crt}}
      authorization:
        credentials: {name: {{ include "jobnode.secretName" . | quote }}, key: metrics-token}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "jobnode.prometheusJob" . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "jobnode.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (dict) .Values.prometheusRule.labels (include "jobnode.labels" . | fromYaml) | toYaml | nindent 4 }}
{{- /* A copy of the file in deploy/prometheus, because Flux drops symbolic links. */}}
spec: {{- .Files.Get "files/jobnode.rules.yml" | trim | nindent 2 }}
{{- end }}
