{{/* With jobnode.containerDefaults, this meets the "restricted" Pod Security Standard. */}}
{{- define "jobnode.podDefaults" -}}
automountServiceAccountToken: false
# Service links would add variables that start with JOBNODE_, like the settings.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "jobnode.containerDefaults" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* The pod template of a node. Takes a list of the root context and the role, "voter" or "worker". */}}
{{- define "jobnode.pod" -}}
{{- $role := last . }}
{{- $isVoter := eq $role "voter" }}
{{- with first . }}
{{- $values := $isVoter | ternary .Values.voters .Values.workers }}
{{- $name := include "jobnode.fullname" . }}
{{- $domain := include "jobnode.peerDomain" . -}}
metadata:
  labels:
    {{- include "jobnode.selectorLabels" . | nindent 4 }}
    app.kubernetes.io/component: {{ $role }}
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
        {{- if $isVoter }}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: JOBNODE_ADVERTISE, value: "$(POD_NAME).{{ $domain }}"}
        {{- else }}
        - {name: JOBNODE_ADVERTISE, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: JOBNODE_COMPUTE_ONLY, value: "yes"}
        {{- end }}
        # Always the first three voters, so that scaling restarts no pod.
        - {name: JOBNODE_PEERS, value: "{{ $name }}-0.{{ $domain }},{{ $name }}-1.{{ $domain }},{{ $name }}-2.{{ $domain }}"}
        - {name: JOBNODE_LISTEN, value: "*:5000"}
        - {name: JOBNODE_CLUSTER_LISTEN, value: "*:5001"}
        # The volume's root belongs to root, so the node could not make it private.
        - {name: JOBNODE_DATA_DIR, value: /data/node}
        - {name: JOBNODE_CLUSTER_CA, value: /secrets/ca.crt}
        - {name: JOBNODE_CLUSTER_CERT, value: /secrets/tls.crt}
        - {name: JOBNODE_CLUSTER_KEY, value: /secrets/tls.key}
        - {name: JOBNODE_JOIN_TOKEN_FILE, value: /secrets/join-token}
        - {name: JOBNODE_API_CERT, value: /secrets/tls.crt}
        - {name: JOBNODE_API_KEY, value: /secrets/tls.key}
        - {name: JOBNODE_API_TOKEN_FILE, value: /secrets/api-tokens}
        # For client commands under 'kubectl exec'.
        - {name: JOBNODE_NODE, value: "https://localhost:5000"}
        - {name: JOBNODE_CA, value: /secrets/ca.crt}
        - {name: JOBNODE_TOKEN_FILE, value: /secrets/admin-token}
        {{- if not (kindIs "invalid" $values.threads) }}
        - {name: JOBNODE_THREADS, value: {{ $values.threads | quote }}}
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
  volumes:
    - {name: secrets, secret: {secretName: {{ include "jobnode.secretName" . | quote }}, defaultMode: 288}} # 0440
    {{- if not $isVoter }}
    - {name: data, emptyDir: {}}
    {{- end }}
  {{- with $values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if $isVoter }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: {{ $values.zoneSpread }}
      labelSelector:
        matchLabels:
          {{- include "jobnode.selectorLabels" . | nindent 10 }}
          app.kubernetes.io/component: voter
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
