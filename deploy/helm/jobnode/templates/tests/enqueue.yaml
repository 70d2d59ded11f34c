{{- define "jobnode.testContainer" -}}
{{ include "jobnode.containerDefaults" . }}
env:
  - {name: JOBNODE_NODE, value: "https://{{ include "jobnode.host" . }}:{{ .Values.service.port }}"}
  - {name: JOBNODE_CA, value: /secrets/ca.crt}
  - {name: JOBNODE_TOKEN_FILE, value: /secrets/admin-token}
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 128Mi}
volumeMounts:
  - {name: secrets, mountPath: /secrets, readOnly: true}
{{- end }}
# Computes one job through the Service, then removes its result from the queue.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "jobnode.fullname" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  annotations:
    helm.sh/hook: test
spec:
  {{- include "jobnode.podDefaults" . | nindent 2 }}
  restartPolicy: Never
  initContainers:
    - name: enqueue
      args: [enqueue, /secrets/ca.crt, --iterations=1000, --batch=helm-test, --again, --wait]
      {{- include "jobnode.testContainer" . | nindent 6 }}
  containers:
    - name: pull
      args: [pull, --batch=helm-test, --all]
      {{- include "jobnode.testContainer" . | nindent 6 }}
  volumes:
    - name: secrets
      secret:
        secretName: {{ include "jobnode.secretName" . | quote }}
        items: [{key: ca.crt, path: ca.crt}, {key: admin-token, path: admin-token}]
