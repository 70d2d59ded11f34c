image:
  repository: jobnode
  # Defaults to the chart's appVersion. An image before 0.35 is not supported.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Voters hold the queue.
voters:
  # 3 or 5.
  replicas: 3
  # The three voters that a node without data contacts. Only a recovery from voter 3 or 4 needs to change them.
  seeds: [0, 1, 2]
  # Hash threads per pod. 0 computes nothing, and null uses every core of the machine.
  threads: 1
  # There is no CPU limit, because throttling would stall the API too. docs/sizing.md has a table for sizing the memory.
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  storage:
    # To raise it later, see "Upgrading and scaling" in docs/kubernetes.md.
    size: 5Gi
    # Defaults to the cluster's default class.
    className: ""
  # DoNotSchedule makes the spread over zones mandatory. Every machine then needs a zone label.
  zoneSpread: ScheduleAnyway
  # The cluster's DNS TTL. A restarted voter is not ready before its old address has expired from every cache.
  dnsTtlSeconds: 30
  nodeSelector: {}
  tolerations: []
  # Replaces the default, which prefers a separate machine for each voter.
  affinity: {}
  priorityClassName: ""

# Workers compute and serve requests, but never vote, so they can run on spot instances.
workers:
  # Ignored while autoscaling is enabled.
  replicas: 1
  threads: 1
  # "auto" computes on the pod's GPUs too. That needs another image: see docs/gpu-nodes.md.
  gpu: ""
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # Follows jobnode_workers_wanted. Requires KEDA and serviceMonitor.enabled.
  autoscaling:
    enabled: false
    minReplicas: 0
    maxReplicas: 10
    # For example, http://prometheus-operated.monitoring:9090.
    prometheusUrl: ""

# More settings for every node, for example [{name: JOBNODE_RETENTION, value: 7d}].
extraEnv: []
podAnnotations: {}
podLabels: {}
clusterDomain: cluster.local

# These defaults meet the "restricted" Pod Security Standard. On OpenShift, the ID 65532 is left out.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

service:
  type: ClusterIP
  port: 5000
  annotations: {}

# A Secret with your own tokens and, unless tls says otherwise, your certificate. By default, the chart generates both.
existingSecret: ""
tls:
  # A separate Secret with ca.crt, tls.crt and tls.key.
  existingSecret: ""
  # Has cert-manager issue the certificate, for example {name: jobnode-ca, kind: Issuer}. Use a CA that signs nothing else.
  issuerRef: {}
# More host names and IP addresses for the certificate, such as a load balancer's.
extraHostNames: []

backup:
  # A PersistentVolumeClaim for the backups, which restores read too.
  existingClaim: ""
  # For example, "0 3 * * *". Empty means no scheduled backups.
  schedule: ""
  keep: 7

# Follow the steps in docs/kubernetes.md.
maintenance:
  # Stops all nodes. The other three values require it.
  enabled: false
  # The name of a file on backup.existingClaim, or "newest".
  restore: ""
  # The pod name of the surviving voter.
  recover: ""
  # Without this, a restore or recovery is a dry run.
  confirm: false

# Both require the Prometheus Operator. Set the labels that your Prometheus selects.
serviceMonitor:
  enabled: false
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
