{{/* A StatefulSet's name is limited to 52 characters, since its pods get it in a label, with a hash appended. */}}
{{- define "jobnode.fullname" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) }}
{{- $name | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "jobnode.secretName" -}}
{{ .Values.existingSecret | default (include "jobnode.fullname" .) }}
{{- end }}

{{- define "jobnode.tlsSecretName" -}}
{{- $combined := empty .Values.tls.issuerRef | ternary .Values.existingSecret "" }}
{{- coalesce .Values.tls.existingSecret $combined (printf "%s-tls" (include "jobnode.fullname" .)) }}
{{- end }}

{{- define "jobnode.certificateNames" -}}
{{- $host := include "jobnode.host" . }}
{{- $names := list "localhost" (include "jobnode.fullname" .) (trimSuffix ".svc" $host) $host }}
{{- $names = append $names (printf "%s.%s" $host .Values.clusterDomain) }}
{{- $addresses := list "127.0.0.1" }}
{{- range .Values.extraHostNames }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- dict "dnsNames" $names "ipAddresses" $addresses | toYaml }}
{{- end }}

{{- define "jobnode.maintenanceJob" -}}
{{ include "jobnode.fullname" . | trunc 51 | trimSuffix "-" }}-maintenance
{{- end }}

{{- define "jobnode.backupClaim" -}}
{{ required "Backups need a volume: set backup.existingClaim." .Values.backup.existingClaim | quote }}
{{- end }}

{{- define "jobnode.claimSpec" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ .Values.voters.storage.size }}}}
{{- with .Values.voters.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "jobnode.host" -}}
{{ include "jobnode.fullname" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "jobnode.peerDomain" -}}
{{ include "jobnode.fullname" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The alert rules expect one Prometheus job per cluster, with a name that starts with jobnode. */}}
{{- define "jobnode.prometheusJob" -}}
jobnode/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}

{{- define "jobnode.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "jobnode.labels" -}}
{{ include "jobnode.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}
