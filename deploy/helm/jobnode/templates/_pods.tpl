{{- define "jobnode.podDefaults" -}}
automountServiceAccountToken: false
# Service links would add variables that start with JOBNODE_, like the settings.
enableServiceLinks: false
{{- $security := .Values.podSecurityContext }}
{{- /* OpenShift assigns IDs from the namespace's range, and rejects the image's. */}}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{- if eq (get $security . | int) 65532 }}{{ $security = omit $security . }}{{ end }}
{{- end }}
{{- end }}
securityContext: {{- toYaml $security | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "jobnode.containerDefaults" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* Takes the values of the voters or of the workers. */}}
{{- define "jobnode.placement" -}}
{{- with .nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* A Job's pod template, up to its containers. It runs where the voters do, but lacks the labels that the Services select. */}}
{{- define "jobnode.taskPod" -}}
metadata:
  labels: {{- toYaml .Values.podLabels | nindent 4 }}
  annotations: {{- toYaml .Values.podAnnotations | nindent 4 }}
spec:
  {{- include "jobnode.podDefaults" . | nindent 2 }}
  {{- include "jobnode.placement" (omit .Values.voters "affinity") | nindent 2 }}
  restartPolicy: Never
{{- end }}

{{/* A container that calls the Service with the admin token. It ends with its mounts, so that more can follow. */}}
{{- define "jobnode.clientContainer" -}}
{{ include "jobnode.containerDefaults" . }}
env:
  - {name: HOME, value: /data}
  - {name: JOBNODE_NODE, value: "https://{{ include "jobnode.host" . }}:{{ .Values.service.port }}"}
  - {name: JOBNODE_CA, value: /tls/ca.crt}
  - {name: JOBNODE_TOKEN_FILE, value: /secrets/admin-token}
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 128Mi}
volumeMounts:
  - {name: secrets, mountPath: /secrets, readOnly: true}
  - {name: tls, mountPath: /tls, readOnly: true}
{{- end }}

{{- define "jobnode.clientVolumes" -}}
- name: secrets
  secret: {secretName: {{ include "jobnode.secretName" . | quote }}, items: [{key: admin-token, path: admin-token}]}
- name: tls
  secret: {secretName: {{ include "jobnode.tlsSecretName" . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}

{{/* The pod template of a node. Takes a list of the root context and the role, "voter" or "worker". */}}
{{- define "jobnode.pod" -}}
{{- $role := last . }}
{{- $isVoter := eq $role "voter" }}
{{- with first . }}
{{- $values := $isVoter | ternary .Values.voters .Values.workers }}
{{- $name := include "jobnode.fullname" . }}
{{- $domain := include "jobnode.peerDomain" . }}
{{- $peers := list }}
{{- range .Values.voters.seeds }}{{ $peers = append $peers (printf "%s-%v.%s" $name . $domain) }}{{ end -}}
metadata:
  labels:
    {{- include "jobnode.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: {{ $role }}
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .Values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "jobnode.podDefaults" . | nindent 2 }}
  containers:
    - name: jobnode
      {{- include "jobnode.containerDefaults" . | nindent 6 }}
      args: [serve]
      env:
        # .NET's TLS needs a home directory, and a user ID other than the image's has none.
        - {name: HOME, value: /data}
        {{- if $isVoter }}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: JOBNODE_ADVERTISE, value: "$(POD_NAME).{{ $domain }}"}
        {{- else }}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        # Without brackets, the last group of an IPv6 address could be a port.
        - {name: JOBNODE_ADVERTISE, value: "[$(POD_IP)]"}
        - {name: JOBNODE_COMPUTE_ONLY, value: "yes"}
        {{- end }}
        - {name: JOBNODE_PEERS, value: {{ join "," $peers | quote }}}
        - {name: JOBNODE_LISTEN, value: "*:5000"}
        - {name: JOBNODE_CLUSTER_LISTEN, value: "*:5001"}
        # The volume's root belongs to root, so the node could not make it private.
        - {name: JOBNODE_DATA_DIR, value: /data/node}
        - {name: JOBNODE_CLUSTER_CA, value: /tls/ca.crt}
        - {name: JOBNODE_CLUSTER_CERT, value: /tls/tls.crt}
        - {name: JOBNODE_CLUSTER_KEY, value: /tls/tls.key}
        - {name: JOBNODE_JOIN_TOKEN_FILE, value: /secrets/join-token}
        - {name: JOBNODE_API_CERT, value: /tls/tls.crt}
        - {name: JOBNODE_API_KEY, value: /tls/tls.key}
        - {name: JOBNODE_API_TOKEN_FILE, value: /secrets/api-tokens}
        # For client commands under 'kubectl exec'.
        - {name: JOBNODE_NODE, value: "https://localhost:5000"}
        - {name: JOBNODE_CA, value: /tls/ca.crt}
        - {name: JOBNODE_TOKEN_FILE, value: /secrets/admin-token}
        {{- if not (kindIs "invalid" $values.threads) }}
        - {name: JOBNODE_THREADS, value: {{ $values.threads | quote }}}
        {{- end }}
        {{- with $values.gpu }}
        - {name: JOBNODE_GPU, value: {{ . | quote }}}
        {{- end }}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: https, containerPort: 5000}
        - {name: cluster, containerPort: 5001}
      readinessProbe:
        {{- if $isVoter }}
        # Rollouts and evictions must wait until this pod counts toward the quorum again.
        httpGet: {path: /readyz/voter, port: https, scheme: HTTPS}
        # The disruption budget would ignore minReadySeconds.
        initialDelaySeconds: {{ $values.dnsTtlSeconds | int }}
        {{- else }}
        httpGet: {path: /readyz, port: https, scheme: HTTPS}
        {{- end }}
        periodSeconds: 2
        timeoutSeconds: 2
      livenessProbe:
        httpGet: {path: /livez, port: https, scheme: HTTPS}
        timeoutSeconds: 5
        failureThreshold: 6
      # Keeps serving until every proxy has dropped this endpoint.
      lifecycle: {preStop: {sleep: {seconds: 5}}}
      resources: {{- toYaml $values.resources | nindent 8 }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: secrets, mountPath: /secrets, readOnly: true}
        - {name: tls, mountPath: /tls, readOnly: true}
  volumes:
    - {name: tls, secret: {secretName: {{ include "jobnode.tlsSecretName" . | quote }}, defaultMode: 288}} # 0440
    - {name: secrets, secret: {secretName: {{ include "jobnode.secretName" . | quote }}, defaultMode: 288}}
    {{- if not $isVoter }}
    - {name: data, emptyDir: {}}
    {{- end }}
  {{- include "jobnode.placement" $values | nindent 2 }}
  {{- if $isVoter }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: {{ $values.zoneSpread }}
      labelSelector:
        matchLabels:
          {{- include "jobnode.selectorLabels" . | nindent 10 }}
          app.kubernetes.io/component: voter
  {{- end }}
  {{- if and $isVoter (not $values.affinity) }}
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                {{- include "jobnode.selectorLabels" . | nindent 16 }}
                app.kubernetes.io/component: voter
  {{- end }}
{{- end }}
{{- end }}
