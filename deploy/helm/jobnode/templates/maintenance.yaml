{{- /* Restore and recovery run only while all nodes are stopped, and as hooks, so no pod restart or rollback repeats them. */}}
{{- $task := .Values.maintenance }}
{{- if and (not $task.enabled) (or $task.restore $task.recover $task.confirm) }}
{{- fail "maintenance.restore, recover and confirm require maintenance.enabled. To start the nodes, clear them too." }}
{{- end }}
{{- if and $task.restore $task.recover }}
{{- fail "Set either maintenance.restore or maintenance.recover." }}
{{- end }}

{{- if or $task.restore $task.recover }}
{{- $name := include "jobnode.fullname" . }}
{{- $voter := $task.recover | default (printf "%s-%v" $name (first .Values.voters.seeds)) }}
{{- $claim := printf "data-%s" $voter }}
{{- if not (regexMatch (printf "^%s-[0-4]$" $name) $voter) }}
{{- fail (printf "maintenance.recover must be the name of a voter's pod, such as %s-0." $name) }}
{{- end }}
{{- $exists := lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim }}
{{- /* The StatefulSet shows that lookups work, which they do not under 'helm template'. */}}
{{- if and $task.recover (not $exists) (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- fail (printf "There is no claim %s. Set maintenance.recover to a voter that still has its volume." $claim) }}
{{- end }}

{{- if $task.confirm }}
{{- $ordinal := trimPrefix (print $name "-") $voter }}
{{- if not (has $ordinal (toStrings .Values.voters.seeds)) }}
{{- fail (printf "The other voters would not find %s. Add --set 'voters.seeds={0,1,%s}'." $voter $ordinal) }}
{{- end }}
{{- range until 5 }}
{{- $other := printf "data-%s-%d" $name . }}
{{- if and (ne $other $claim) (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $other) }}
{{- fail (printf "With its old data, another voter could form a second cluster. First delete the claim %s." $other) }}
{{- end }}
{{- end }}
{{- end }}

{{- if and $task.restore $task.confirm (not $exists) }}
# The StatefulSet finds this claim by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "jobnode.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: voter
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "-1"
    # The default policy would delete an existing claim.
    helm.sh/hook-delete-policy: hook-failed
spec: {{- include "jobnode.claimSpec" . | nindent 2 }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "jobnode.maintenanceJob" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
spec:
  backoffLimit: 0
  # Even a finished pod prevents the deletion of its claims.
  ttlSecondsAfterFinished: 3600
  template:
    {{- include "jobnode.taskPod" . | nindent 4 }}
      containers:
        - name: maintenance
          {{- include "jobnode.containerDefaults" . | nindent 10 }}
          {{- if $task.restore }}
          args: [restore, {{ eq $task.restore "newest" | ternary "/backups" (print "/backups/" $task.restore) | quote }}]
          {{- else }}
          args: [recover {{- if $task.confirm }}, --yes {{- end }}]
          {{- end }}
          env:
            - {name: JOBNODE_DATA_DIR, value: /data/node}
          resources: {{- toYaml .Values.voters.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $task.restore }}
            - {name: backups, mountPath: /backups, readOnly: true}
            {{- end }}
      volumes:
        {{- if or $task.recover $task.confirm }}
        - {name: data, persistentVolumeClaim: {claimName: {{ $claim }}}}
        {{- else }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- if $task.restore }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ include "jobnode.backupClaim" . }}}}
        {{- end }}
{{- end }}
