{{- if .Values.backup.schedule }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "jobnode.fullname" . | trunc 45 | trimSuffix "-" }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.backup.schedule | quote }}
  suspend: {{ .Values.maintenance.enabled }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A backup that cannot start would otherwise block all later ones.
      activeDeadlineSeconds: 3600
      template:
        {{- include "jobnode.taskPod" . | nindent 8 }}
          containers:
            - name: backup
              args: [backup, /backups, --keep={{ .Values.backup.keep | int }}]
              {{- include "jobnode.clientContainer" . | nindent 14 }}
                - {name: backups, mountPath: /backups}
          volumes:
            {{- include "jobnode.clientVolumes" . | nindent 12 }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ include "jobnode.backupClaim" . }}}}
{{- end }}
