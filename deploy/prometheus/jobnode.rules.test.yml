# Every cluster is healthy for 20 minutes, then develops the fault in its job name. Only the matching alerts may fire.
rule_files: [jobnode.rules.yml]
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="jobnode-Down", instance="a"}', values: "1x20 0x60"}
      - {series: 'up{job="jobnode-Down", instance="b"}', values: "1x80"}
      - {series: 'up{job="jobnode-AllDown", instance="a"}', values: "1x20 0x60"}
      - {series: 'up{job="jobnode-AllDown", instance="b"}', values: "1x20 0x60"}
      - {series: 'up{job="jobnode-AllGone", instance="a"}', values: "1x20 stale"}
      - {series: 'up{job="another-program", instance="a"}', values: "1x20 0x60"}
      - {series: 'jobnode_health{job="Unavailable", instance="a", state="down"}', values: "0x20 1x60"}
      - {series: 'jobnode_has_leader{job="Unavailable", instance="a"}', values: "1x80"}
      - {series: 'jobnode_health{job="NoLeader", instance="a", state="down"}', values: "0x20 1x60"}
      - {series: 'jobnode_health{job="CannotCommit", instance="a", state="down"}', values: "0x20 1x60"}
      - {series: 'jobnode_health{job="Finding", instance="a", state="concern"}', values: "0x20 1x60"}
      - {series: 'jobnode_health{job="Finding", instance="a", state="well"}', values: "1x20 0x60"}
      # Each voter is down for three minutes.
      - {series: 'jobnode_health{job="RollingRestart", instance="a", state="urgent"}', values: "0x27 1x2 0 1x2 0 1x2 0x40"}
      - {series: 'jobnode_health{job="OneLossFromStopping", instance="a", state="urgent"}', values: "0x20 1x60"}
      - {series: 'jobnode_health{job="OneLossFromStopping", instance="b", state="urgent"}', values: "0x20 1x60"}
      - {series: 'jobnode_condition{job="QuorumLost", instance="a", condition="quorum_lost"}', values: "0x20 1x60"}
      - {series: 'jobnode_condition{job="QuorumLost", instance="b", condition="quorum_lost"}', values: "0x20 1x60"}
      - {series: 'jobnode_condition{job="NoLeader", instance="a", condition="no_quorum"}', values: "0x20 1x60"}
      - {series: 'jobnode_has_leader{job="NoLeader", instance="a"}', values: "1x20 0x60"}
      - {series: 'jobnode_commit_stall_seconds{job="NoLeader", instance="a"}', values: "0x20 60+60x60"}
      - {series: 'jobnode_has_leader{job="CannotCommit", instance="a"}', values: "1x80"}
      - {series: 'jobnode_commit_stall_seconds{job="CannotCommit", instance="a"}', values: "0x20 60+60x60"}
      - {series: 'jobnode_disk_stall_seconds{job="DiskHangs", instance="a"}', values: "0x20 60+60x60"}
      - {series: 'jobnode_is_leader{job="LeaderChanges", instance="a"}', values: "1x20 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1"}
      - {series: 'jobnode_is_leader{job="VoterBehind", instance="a"}', values: "1x80"}
      - {series: 'jobnode_entries_behind{job="VoterBehind", instance="a", node="b"}', values: "5x20 20000x60"}
      - {series: 'jobnode_disk_free_bytes{job="DiskLow", instance="a"}', values: "9000000000x20 900000000x60"}
      - {series: 'jobnode_disk_low{job="DiskLow", instance="a"}', values: "0x80"}
      - series: >-
          http_server_request_duration_seconds_count{job="CallsFail", instance="a", http_route="/enqueue",
          http_response_status_code="503"}
        values: "7x20 8+1x60"
      - series: >-
          http_server_request_duration_seconds_count{job="CallsFail", instance="a", http_route="/readyz",
          http_response_status_code="503"}
        values: "1+1x80"
      - {series: 'jobnode_has_leader{job="NobodyComputes", instance="a"}', values: "1x80"}
      - {series: 'jobnode_iterations_remaining{job="NobodyComputes", instance="a"}', values: "1000x80"}
      - {series: 'jobnode_iterations_total{job="NobodyComputes", instance="a"}', values: "0+100x20 2000x60"}
      - {series: 'jobnode_quarantined_nodes{job="Quarantine", instance="a"}', values: "0x20 1x60"}
      - {series: 'jobnode_differing_voters{job="VotersDiffer", instance="a"}', values: "0x20 1x60"}
      # Expires after 14 days and 21 minutes; promtool's clock starts at 0.
      - series: 'jobnode_certificate_expiry_timestamp_seconds{job="CertificateExpires", instance="a", port="api"}'
        values: "1210860x90"
      - {series: 'jobnode_has_leader{job="MoreNodesWanted", instance="a"}', values: "1x80"}
      - {series: 'jobnode_nodes_wanted{job="MoreNodesWanted", instance="a"}', values: "4x20 5x60"}
      - {series: 'jobnode_nodes{job="MoreNodesWanted", instance="a", role="voter", alive="true"}', values: "3x80"}
      - {series: 'jobnode_nodes{job="MoreNodesWanted", instance="a", role="worker", alive="true"}', values: "1x80"}
    promql_expr_test:
      - {expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="JobnodeDown", job="jobnode-Down"}', value: 1}
          - {labels: '{alertname="JobnodeDown", job="jobnode-AllDown"}', value: 2}
          - {labels: '{alertname="JobnodeAllNodesDown", job="jobnode-AllDown"}', value: 1}
          - {labels: '{alertname="JobnodeAllNodesDown", job="jobnode-AllGone"}', value: 1}
          - {labels: '{alertname="JobnodeUnavailable", job="Unavailable"}', value: 1}
          - {labels: '{alertname="JobnodeNeedsAttention", job="Finding"}', value: 1}
          - {labels: '{alertname="JobnodeNeedsAttention", job="OneLossFromStopping"}', value: 1}
          - {labels: '{alertname="JobnodeOneLossFromStopping", job="OneLossFromStopping"}', value: 1}
          - {labels: '{alertname="JobnodeQuorumLost", job="QuorumLost"}', value: 1}
          - {labels: '{alertname="JobnodeNoLeader", job="NoLeader"}', value: 1}
          - {labels: '{alertname="JobnodeCannotCommit", job="CannotCommit"}', value: 1}
          - {labels: '{alertname="JobnodeDiskHangs", job="DiskHangs"}', value: 1}
          - {labels: '{alertname="JobnodeLeaderChanges", job="LeaderChanges"}', value: 1}
          - {labels: '{alertname="JobnodeVoterBehind", job="VoterBehind"}', value: 1}
          - {labels: '{alertname="JobnodeDiskLow", job="DiskLow"}', value: 1}
          - {labels: '{alertname="JobnodeCallsFail", job="CallsFail"}', value: 1}
          - {labels: '{alertname="JobnodeNobodyComputes", job="NobodyComputes"}', value: 1}
          - {labels: '{alertname="JobnodeQuarantine", job="Quarantine"}', value: 1}
          - {labels: '{alertname="JobnodeVotersDiffer", job="VotersDiffer"}', value: 1}
          - {labels: '{alertname="JobnodeMoreNodesWanted", job="MoreNodesWanted"}', value: 1}
      - {expr: 'max_over_time(ALERTS{alertstate="firing", job="RollingRestart"}[1h])', eval_time: 60m, exp_samples: []}
      - {expr: 'ALERTS{job="jobnode-AllGone"}', eval_time: 83m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing", job="CertificateExpires"})'
        eval_time: 83m
        exp_samples: [{labels: '{alertname="JobnodeCertificateExpires"}', value: 1}]
