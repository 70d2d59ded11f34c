{{- /* Workers store nothing, so maintenance removes them. Setting their replicas would conflict with an autoscaler. */}}
{{- if not .Values.maintenance.enabled }}
{{- $name := printf "%s-worker" (include "jobnode.fullname" .) }}
{{- $autoscaling := .Values.workers.autoscaling }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" . | nindent 4 }}
spec:
  {{- if not $autoscaling.enabled }}
  replicas: {{ .Values.workers.replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "jobnode.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: worker
  template: {{- include "jobnode.pod" (list . "worker") | nindent 4 }}
{{- if $autoscaling.enabled }}
{{- if not (and .Values.serviceMonitor.enabled $autoscaling.prometheusUrl) }}
{{- fail "Autoscaling reads Prometheus: set serviceMonitor.enabled and workers.autoscaling.prometheusUrl." }}
{{- end }}
{{- if .Values.workers.gpu }}
{{- fail "The autoscaler counts only the workers that are needed beside GPUs, and would remove these: unset workers.gpu or disable it." }}
{{- end }}
{{- $job := include "jobnode.prometheusJob" . }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" . | nindent 4 }}
spec:
  scaleTargetRef: {name: {{ $name }}}
  minReplicaCount: {{ $autoscaling.minReplicas }}
  maxReplicaCount: {{ $autoscaling.maxReplicas }}
  {{- /* KEDA rejects its own default for the HPA's name if that has more than 63 characters. */}}
  {{- if gt (len (print "keda-hpa-" $name)) 63 }}
  advanced: {horizontalPodAutoscalerConfig: {name: {{ $name }}}}
  {{- end }}
  triggers:
    - type: prometheus
      metadata:
        serverAddress: {{ $autoscaling.prometheusUrl | quote }}
        # A node without a leader keeps exporting the last figure that it heard.
        query: max(jobnode_workers_wanted{job="{{ $job }}"} and on (instance) jobnode_has_leader{job="{{ $job }}"} == 1)
        threshold: "1"
        # A failed scrape or a lost quorum must not remove the workers.
        ignoreNullValues: "false"
{{- end }}
{{- end }}
