apiVersion: v1
kind: Service
metadata:
  name: {{ include "jobnode.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "jobnode.selectorLabels" . | nindent 4 }}
  ports:
    - {name: https, port: {{ .Values.service.port }}, targetPort: https}
---
# Gives the voters their DNS names, and Prometheus its targets. Both must include pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jobnode.fullname" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "jobnode.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "jobnode.selectorLabels" . | nindent 4 }}
  ports:
    - {name: https, port: 5000}
    - {name: cluster, port: 5001}
