image:
  repository: jobnode
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Voters hold the queue.
voters:
  # 3 or 5.
  replicas: 3
  # Hash threads per pod. 0 computes nothing, and null uses every core of the machine.
  threads: 1
  # There is no CPU limit, because throttling would stall the API too. New jobs are rejected at 60% of the memory limit.
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  storage:
    size: 5Gi
    # Defaults to the cluster's default class.
    className: ""
  # DoNotSchedule makes the spread over zones mandatory. Every machine then needs a zone label.
  zoneSpread: ScheduleAnyway
  # The cluster's DNS TTL. A restarted voter is not ready before its old address has expired from every cache.
  dnsTtlSeconds: 30
  nodeSelector: {}
  tolerations: []

# Workers compute and serve requests, but never vote, so they can run on spot instances.
workers:
  # Ignored while autoscaling is enabled.
  replicas: 1
  threads: 1
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  # Follows jobnode_nodes_wanted. Requires KEDA and serviceMonitor.enabled.
  autoscaling:
    enabled: false
    minReplicas: 0
    maxReplicas: 10
    # For example, http://prometheus-operated.monitoring:9090.
    prometheusUrl: ""

# More settings for every node, for example [{name: JOBNODE_RETENTION, value: 7d}].
extraEnv: []
podAnnotations: {}
clusterDomain: cluster.local

service:
  type: ClusterIP
  port: 5000
  annotations: {}

# A Secret with your own certificates and tokens. By default, the first install generates one.
existingSecret: ""
# More host names for the generated certificate, such as a load balancer's.
extraHostNames: []

# Both require the Prometheus Operator. Set the labels that your Prometheus selects.
serviceMonitor:
  enabled: false
  labels: {}
prometheusRule:
  enabled: false
  labels: {}
