{{- $name := include "jobnode.fullname" . }}
{{- $pod := include "jobnode.pod" (list . "voter") }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $isChanged := ne (dig "metadata" "annotations" "checksum/pod" "" .) (sha256sum $pod) }}
{{- if and $isChanged (gt (int .spec.replicas) (int $.Values.voters.replicas)) }}
{{- fail "Removing two voters while restarting a third would lose the quorum. Change voters.replicas in an upgrade of its own." }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" . | nindent 4 }}
  annotations:
    checksum/pod: {{ sha256sum $pod | quote }}
spec:
  replicas: {{ .Values.voters.replicas }}
  serviceName: {{ $name }}-peers
  # No voter is ready without a quorum, so they must start together. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "jobnode.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: voter
  template: {{- $pod | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.voters.storage.size }}}}
        {{- with .Values.voters.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "jobnode.selectorLabels" . | nindent 6 }}
      app.kubernetes.io/component: voter
