{{- $name := include "jobnode.fullname" . }}
{{- $pod := include "jobnode.pod" (list . "voter") }}
{{- $ns := .Release.Namespace }}
{{- $size := .Values.voters.storage.size }}
{{- with lookup "apps/v1" "StatefulSet" $ns $name }}
{{- /* A tag that is a version tells more than the chart's label. */}}
{{- $image := (first .spec.template.spec.containers).image }}
{{- $label := dig "metadata" "labels" "app.kubernetes.io/version" "" . }}
{{- $running := regexFind ":v?\\d+\\.\\d+\\.\\d+" $image | trimAll ":v" | default $label }}
{{- $oldest := "0.35" }}
{{- $release := regexFind "^\\d+\\.\\d+\\.\\d+" $running }}
{{- $isOutdated := and $release (semverCompare (print "<" $oldest ".0") $release) }}
{{- if and .spec.replicas $isOutdated (not $.Values.maintenance.enabled) }}
{{- fail (print "The voters run jobnode " $running ", too old for a rolling update. Nothing was changed. Stop all nodes "
  "and start them with this version, or upgrade the cluster to " $oldest " first. To stop and start them:\n"
  "1. Repeat this upgrade with --set maintenance.enabled=true,image.tag=\n"
  (printf "2. kubectl -n %s wait pod -l app.kubernetes.io/instance=%s --for=delete --timeout=2m\n" $ns $.Release.Name)
  "3. Repeat this upgrade with --set maintenance.enabled=false") }}
{{- end }}
{{- $isChanged := ne (dig "metadata" "annotations" "checksum/pod" "" .) (sha256sum $pod) }}
{{- if and $isChanged (gt (int .spec.replicas) (int $.Values.voters.replicas)) }}
{{- fail "Removing two voters while restarting a third would lose the quorum. Change voters.replicas in an upgrade of its own." }}
{{- end }}
{{- if ne (dig "metadata" "annotations" "jobnode/storage-size" $size .) $size }}
{{- fail (print "Kubernetes cannot resize a StatefulSet's volumes. Run these commands, which stop no pod, and repeat the upgrade:\n"
  (printf "kubectl -n %s get pvc -l app.kubernetes.io/instance=%s,app.kubernetes.io/component=voter -o name | " $ns $.Release.Name)
  (printf "xargs kubectl -n %s patch -p '{\"spec\": {\"resources\": {\"requests\": {\"storage\": %q}}}}' &&\n" $ns $size)
  (printf "kubectl -n %s delete statefulset %s --cascade=orphan" $ns $name)) }}
{{- end }}
{{- end }}
{{- range .Values.voters.seeds }}
{{- if ge (int .) (int $.Values.voters.replicas) }}
{{- fail (printf "voters.seeds names voter %v, which does not exist. Use {0,1,2} before you reduce voters.replicas." .) }}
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
    # As it was written: the API server normalizes the size in the claim template.
    jobnode/storage-size: {{ $size | quote }}
spec:
  replicas: {{ .Values.maintenance.enabled | ternary 0 .Values.voters.replicas }}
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
      spec: {{- include "jobnode.claimSpec" . | nindent 8 }}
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
