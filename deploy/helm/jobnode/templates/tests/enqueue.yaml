# Computes one job through the Service, then removes its result from the queue.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "jobnode.fullname" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml .Values.podLabels | nindent 4 }}
  annotations:
    helm.sh/hook: test
spec:
  {{- include "jobnode.podDefaults" . | nindent 2 }}
  restartPolicy: Never
  initContainers:
    - name: enqueue
      args: [enqueue, /tls/ca.crt, --iterations=1000, --batch=helm-test, --again, --wait]
      {{- include "jobnode.clientContainer" . | nindent 6 }}
  containers:
    - name: pull
      args: [pull, --batch=helm-test, --all]
      {{- include "jobnode.clientContainer" . | nindent 6 }}
  volumes: {{- include "jobnode.clientVolumes" . | nindent 4 }}
