{{- with .Values.tls.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "jobnode.fullname" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "jobnode.labels" $ | nindent 4 }}
spec:
  secretName: {{ include "jobnode.tlsSecretName" $ | quote }}
  issuerRef: {{- toYaml . | nindent 4 }}
  commonName: {{ include "jobnode.fullname" $ }}
  {{- include "jobnode.certificateNames" $ | nindent 2 }}
  # Nodes present it to each other too.
  usages: [digital signature, key encipherment, server auth, client auth]
  # The default of 90 days would be renewed only once the nodes warn of its expiry.
  duration: 8760h
{{- end }}
