# Alerts for jobnode clusters. Each Prometheus job is one cluster. 'make alerts' tests them (jobnode.rules.test.yml).
# Severity: critical needs attention now, warning within a day; info needs no action.
# A node without a leader keeps exporting the last figures that it heard of the cluster, so rules take those only from the others.
groups:
  - name: jobnode
    rules:
      - alert: JobnodeDown
        expr: up{job=~"jobnode.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: >-
            Restart jobnode there; it rejoins as the same member. Its log shows why it stopped (journalctl -u jobnode). If the
            machine is lost, set up a new one as you did the others. If you removed the node permanently,
            remove it from prometheus.yml too.

      # Service discovery drops the targets that are gone, so a cluster is remembered for an hour after its last one.
      - alert: JobnodeAllNodesDown
        expr: count by (job) (count_over_time(up{job=~"jobnode.*"}[1h])) unless count by (job) (up{job=~"jobnode.*"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} is reachable"
          description: >-
            Start the voters; accepted jobs are safe on their disks. If they are running, Prometheus cannot scrape them: its
            page of targets says why. If you deleted the cluster, this alert ends an hour after its targets are gone.

      # The next three alerts name the usual causes.
      - alert: JobnodeUnavailable
        expr: >-
          jobnode_health{state="down"} == 1
          unless on (job, instance) (jobnode_has_leader == 0 or jobnode_commit_stall_seconds > 30)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can neither accept jobs nor deliver results"
          description: >-
            'jobnode status' on that node says why, and what to do.

      - alert: JobnodeQuorumLost
        expr: max by (job) (jobnode_condition{condition="quorum_lost"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has stopped, and will not return by itself"
          description: >-
            Too many voters have lost their data. Restart nothing yet: 'jobnode status' names the voter that has the jobs, and
            says how to continue with them.

      - alert: JobnodeNoLeader
        expr: jobnode_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader, so it accepts no jobs"
          description: >-
            If all nodes report this, the cluster has lost its quorum: start the missing voters ('jobnode status' lists them).
            If only this node does, it is partitioned: check port 5001 between it and the others. Use 'jobnode recover' only
            if a majority of the voters is permanently lost.

      - alert: JobnodeCannotCommit
        expr: jobnode_commit_stall_seconds > 30 and on (job, instance) jobnode_has_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a leader, but its proposals are not being committed"
          description: >-
            'jobnode status' lists any stalled disks. If there are none, check port 5001 between this node and the
            leader.

      - alert: JobnodeDiskHangs
        expr: jobnode_disk_stall_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Disk writes on {{ $labels.instance }} are stalled"
          description: >-
            This voter cannot persist its log, so the cluster tolerates one failure fewer. Check the disk (dmesg), or replace
            the machine.

      # The verdict also counts voters that run, but store nothing.
      - alert: JobnodeOneLossFromStopping
        expr: count by (job) (jobnode_health{state="urgent"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One more failure stops {{ $labels.job }}"
          description: >-
            'jobnode status' names the voter that has failed, and says what to do. Or add a node, which the leader
            promotes to voter automatically.

      # This covers every finding of the status, including those that have no alert of their own.
      - alert: JobnodeNeedsAttention
        expr: count by (job) (jobnode_health{state=~"concern|urgent"} == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} needs attention"
          description: >-
            'jobnode status' lists the problems, each with its remedy, and 'jobnode events' shows since when. If it says that
            all is well, ask the node whose jobnode_health does not.

      - alert: JobnodeLeaderChanges
        expr: sum by (job) (changes(jobnode_is_leader[15m])) > 8
        labels: {severity: warning}
        annotations:
          summary: The leader changed more than four times in 15 minutes
          description: >-
            Each election blocks new jobs for about a second. Look for a slow disk (see the dashboard's log flush latency),
            memory pressure, or an unreliable network between the nodes.

      - alert: JobnodeVoterBehind
        expr: jobnode_entries_behind > 10000 and on (job, instance) jobnode_is_leader == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is {{ $value }} log entries behind"
          description: >-
            It cannot keep up, so the cluster may stall if another voter fails. Check its disk and network. It catches up
            automatically once the cause is fixed.

      - alert: JobnodeDiskLow
        expr: jobnode_disk_free_bytes < 1e9 or jobnode_disk_low == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full
          description: >-
            Free some space or enlarge the disk; on Kubernetes, see "Upgrading and scaling" in docs/kubernetes.md. New jobs are
            rejected while most voters are below --min-free-disk (256 MiB). No accepted job is lost.

      - alert: JobnodeCallsFail
        expr: >-
          sum by (job, instance, http_route, http_response_status_code) (rate(http_server_request_duration_seconds_count{
          http_route=~"/enqueue|/jobs|/pullCompleted", http_response_status_code=~"429|5.."}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} returns {{ $labels.http_response_status_code }} for {{ $labels.http_route }}"
          description: >-
            The response bodies say what to do, and so does 'jobnode status'. 429 or 507: pull results to make room, or free
            some disk space. 503: there is no leader, or too many large requests came at once. 500: a bug; see the node's log.

      - alert: JobnodeNobodyComputes
        expr: >-
          max by (job) (jobnode_iterations_remaining and on (job, instance) jobnode_has_leader == 1) > 0
          unless on (job) sum by (job) (rate(jobnode_iterations_total[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Jobs are pending, but no node is computing
          description: >-
            Start a node with hash threads (--threads) that is not quarantined. If there is one already, its log says
            why it is not computing.

      - alert: JobnodeQuarantine
        expr: max by (job) (jobnode_quarantined_nodes) > 0
        labels: {severity: critical}
        annotations:
          summary: A node computed wrong results and has been quarantined
          description: >-
            'jobnode status' names it. Its CPU or memory is faulty: replace or repair the machine, check the lists that
            matter, and run 'jobnode members release ID'.

      - alert: JobnodeVotersDiffer
        expr: max by (job) (jobnode_differing_voters) > 0
        labels: {severity: critical}
        annotations:
          summary: The voters' data has diverged
          description: >-
            'jobnode status' names them, and says what to do. Until then, a leader change may change results.

      - alert: JobnodeCertificateExpires
        expr: jobnode_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.port }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            'jobnode status' on that node names the certificate or the issuer that expires first, and says how to renew it.

      - alert: JobnodeMoreNodesWanted
        expr: >-
          max by (job) (jobnode_nodes_wanted and on (job, instance) jobnode_has_leader == 1)
          > on (job) max by (job) (
          sum by (job, instance) (jobnode_nodes{alive="true"}) and on (job, instance) jobnode_has_leader == 1)
        for: 15m
        labels: {severity: info}
        annotations:
          summary: Scale to {{ $value }} nodes to finish each job within --drain-target, or give it a lane
          description: >-
            Add nodes, or accept that the queue takes longer to drain.
