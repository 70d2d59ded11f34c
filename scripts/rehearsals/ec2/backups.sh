# Sourced by scripts/rehearsals/ec2.sh. The scenarios for scheduled backups and deploy/restore.sh.
# shellcheck shell=bash disable=SC2154

# Every core node is lost, and the empty cluster that replaces them saves more backups than are kept.
play_loss() {
    local results chain lost count last node curls files
    deploy BackupInterval=1m WorkersMax=0
    curls=$(grep -A 2 'through the balancer' "$work/deploy.log" | tail -n 2)
    files=s3://$(deployed Bucket)/$(deployed KeyPrefix)
    aws s3 cp --quiet README.md "${files}scheduled/my notes"
    compute_results
    chain=$(api "enqueue?iterations=1e12" -d chain | cut -d'"' -f4)
    lost=$(cluster_id) count=$(backups_of "$lost" | wc -l)
    # The first of these may have begun before the chain's first checkpoint.
    until_true has_backups "$lost" $((count + 2))
    step "the timer has saved backups of 20 results and a running chain"

    crash "$(running_instances)"
    last=$(backups_of "$lost" | tail -n 1)
    launch_new
    route_balancer
    until_true are_in_service 6
    all_done 0 || fail "the new cluster is not empty"
    until_true has_backups "$(cluster_id)" 1
    step "all core nodes were terminated, and their replacements have saved a backup of an empty cluster"

    node=$(running_instances | tail -n 1)
    for _ in {1..25}; do
        # systemd allows five starts in ten seconds.
        sleep 2
        inside "$node" systemctl start jobnode-s3-backup || fail "a backup failed"
    done
    until_true has_exactly_backups "$(cluster_id)" 24
    [ "$(backups_of "$lost")" = "$last" ] || fail "the lost cluster should have exactly its last backup: $(backups_of "$lost")"
    deploy/restore.sh >"$work/deploy.log"
    says "scheduled/my notes"
    step "after 25 more, it has 24, beside the user's file and: $(grep -E "^20.* $lost +[0-9]+ +$last" "$work/deploy.log")"

    restore "$last"
    says "holds 22 jobs"
    says "become valid again"
    says "previous state is saved as ${files}backup-"
    until_true has_computed
    # The progress is read first, so it can be the greater number only if the chain did not start over.
    count=$(api "jobs/$chain" | sed 's/.*"iterationsDone":\([0-9]*\).*/\1/')
    count=$((count - $(count_iterations)))
    [ $count -gt 0 ] || fail "the chain started over"
    jobnode cancel "$chain" >/dev/null
    (cd "$work" && echo data >dummy && bash -euc "$curls" >lines.log 2>&1) || fail "the curl lines of deploy.sh fail"
    grep -q '^\[{"id"' "$work/lines.log" || fail "the curl lines of deploy.sh returned no result"
    step "restore.sh brought back all results at the same address, and the chain continues with $count iterations saved"

    until_true has_backups "$(cluster_id)" 1
    deploy/restore.sh >"$work/deploy.log"
    grep -qE ' [0-9a-f]{16} +[0-9]+ +backup-jobnode-' "$work/deploy.log" || fail "the list lacks the state before the restore"
    # On AWS, the instances are gone before the bucket is emptied.
    power_off "$(running_instances)"
    deploy/teardown.sh --yes --secrets >"$work/teardown.log" 2>&1 || fail "teardown.sh failed"
    check_nothing_is_left
    step "the restored cluster saves backups too, and teardown.sh removed everything"
}

# A cluster with a worker loses two voters. Its operator has a damaged backup, and interrupts the restore of a good one.
play_quorum() {
    local results cluster survivor id aside
    deploy_with_worker
    compute_results
    cluster=$(cluster_id)
    jobnode backup "$work/my jobs.backup"
    head -c -20 "$work/my jobs.backup" >"$work/damaged.backup"
    ! with_hosts deploy/restore.sh --yes "$work/damaged.backup" || fail "restore.sh accepted a damaged backup"
    says "cannot be restored"
    says "no node was stopped"
    [ "$(cluster_id) $(list_results)" = "$cluster $results" ] || fail "a damaged backup changed the cluster"
    step "a damaged backup changes nothing"

    ! BACKUP=no with_hosts interrupt_at start_restored deploy/restore.sh --yes "$work/my jobs.backup" ||
        fail "nothing was interrupted"
    run_commands
    ! with_hosts deploy/restore.sh "$work/my jobs.backup" </dev/null || fail "restore.sh went on without a confirmation"
    says "An earlier restore is unfinished"
    put_old_data_back
    until_true voters_are_alive 3
    until_true has_worker
    [ "$(cluster_id) $(list_results)" = "$cluster $results" ] || fail "the manual's steps did not bring the old cluster back"
    step "after an interrupted restore, the next run says so, and the manual's steps bring back the old cluster"

    survivor=$(core_instances InService | tail -n 1)
    crash "$(core_instances InService | grep -v "$survivor")"
    launch_new
    [ "$(core_instances Pending:Wait | wc -l)" = 2 ] || fail "the replacements do not wait"
    for id in $(core_instances Pending:Wait); do until_true inside "$id" systemctl --quiet is-active jobnode; done
    step "two voters are lost, and their replacements wait for a quorum"

    ! with_hosts interrupt_at start_restored deploy/restore.sh --yes "$work/my jobs.backup" || fail "nothing was interrupted"
    says "The cluster does not answer"
    says "The restore is incomplete"
    run_commands
    for id in $(running_instances | grep -v "$survivor"); do
        # The boot script does this whenever the list of peers changes.
        inside "$id" systemctl restart jobnode
        ! inside "$id" systemctl --quiet is-active jobnode || fail "an emptied node could start in the middle of a restore"
    done
    aside=$(inside "$survivor" sh -c 'echo /var/lib/jobnode-before-restore-*')
    step "a restore was interrupted, and the emptied nodes cannot start"

    account missed "$survivor start_node"
    ! with_hosts deploy/restore.sh --yes "$work/my jobs.backup" || fail "restore.sh ignored a node that stays stopped"
    says Undeliverable
    says "The restore is incomplete"
    step "a restore fails if its last step does not reach a core node"

    account missed "$survivor fetch_secrets"
    ! with_hosts deploy/renew.sh || fail "renew.sh ignored a running instance"
    says "not every node got its secrets"
    account missed ''
    with_hosts deploy/renew.sh || fail "renew.sh failed"
    says "no longer run"
    step "new secrets must reach every running instance, but not the terminated ones"

    restore "$work/my jobs.backup"
    [ "$(core_instances InService | wc -l)" = 3 ] || fail "a launch hook was not completed"
    # Each of the two runs of deploy.sh has added a test job.
    [[ $(inside "$survivor" jobnode check "$aside") = *"22 jobs"*"$cluster"* ]] || fail "the survivor's old data is gone"
    until_true has_worker
    ! aws s3 ls --recursive "$(deployed Bucket)" | grep -E 'restore-|scheduled/' || fail "these files should not be there"
    step "a repeat restored all results, and kept the survivor's old data; the hooks are completed, and the worker is back"
}

# A stack with the template, scripts and binary of the oldest release survives a failed update and a restore, and is then updated.
play_upgrade() {
    local results before old=$work/old
    mkdir -p "$old/artifacts"
    git archive "$OLDEST_RELEASE" | tar -C "$old" -x
    cp "$FROM_BINARY" "$old/artifacts/jobnode"
    bash "$old/scripts/release/archive.sh" '' "$old/artifacts" >/dev/null
    create_cluster "$old/deploy/deploy.sh" BackupInterval=off
    compute_results
    all_run "$FROM_BINARY" || fail "the nodes do not run $FROM_BINARY"
    step "a stack of $("$FROM_BINARY" version | sed -n 1p) has 20 results"

    fail_an_update
    restore "$(saved_backup)"
    step "restore.sh works on that stack"

    before=$(running_instances)
    with_hosts deploy/deploy.sh BackupInterval=1h || fail "deploy.sh failed"
    ! running_instances | grep -qxF "$before" || fail "the update kept an old node"
    all_run artifacts/jobnode || fail "the nodes do not run the new binary"
    until_true voters_are_alive 3
    until_true has_backups "$(cluster_id)" 1
    [ "$(list_results)" = "$results" ] || fail "the update lost results"
    [ "$(alarms)" = "jobnode-backup-overdue jobnode-stopped" ] || fail "the schedule has no alarm"
    step "the update replaced every node; the stack has its results, a scheduled backup and the alarm"
}

# all_run BINARY
all_run() {
    local id
    for id in $(running_instances); do cmp -s "$1" "$work/hosts/$id/tree/usr/bin/jobnode" || return; done
}

# The manual's recipe, with a backup that outlasts its stack.
play_pause() {
    local results recipe
    deploy WorkersMax=0
    compute_results
    until_true has_backups "$(cluster_id)" 1
    recipe=$(document Pausing | sed "s|paused.backup|$(printf %q "$work")/&|")
    bash -euc "$(sed '$d' <<<"$recipe")" <<<jobnode >"$work/teardown.log" 2>&1 || fail "the recipe's first block fails"
    power_off "${!launched[*]}"
    [ -z "$(running_instances; aws s3 ls)" ] || fail "AWS still bills for something"
    step "a cluster was saved to a local file, and removed"

    with_hosts bash -euc "exec <<<jobnode; $(tail -n 1 <<<"$recipe")" || fail "its second block fails"
    log_in
    [ "$(list_results)" = "$results" ] || fail "results are missing"
    step "a new stack has all its results"
}

deploy_with_worker() {
    BACKUP=no with_hosts deploy/deploy.sh WorkersMin=1 || fail "deploy.sh failed"
    [ "$(deployed BackupInterval) $(alarms)" = "off jobnode-stopped" ] || fail "BACKUP=no created a schedule"
    with_hosts deploy/deploy.sh WorkersMax=1 || fail "deploy.sh failed"
    says "skips the backup"
    [ "$(deployed BackupBeforeUpdate) $(replacements)" = "no 0" ] || fail "the update forgot BACKUP=no, or replaced the nodes"
    step "a stack that was created with BACKUP=no is updated without a backup"
    until_true has_worker
}

# shellcheck source=/dev/null
log_in() { . "$HOME/.aws/jobnode-eu-central-1/env"; }

# Sets $results.
compute_results() {
    local number
    log_in
    for number in {1..20}; do api "enqueue?iterations=1000" -d "$number" >/dev/null; done
    until_true all_done 20
    results=$(list_results)
}

# restore BACKUP: when the script ends, three nodes must vote, and have $results.
restore() {
    with_hosts deploy/restore.sh --yes "$1" || fail "restore.sh failed"
    voters_are_alive 3 || fail "restore.sh ended before all core nodes voted"
    [ "$(list_results)" = "$results" ] || fail "results are missing after the restore"
}

# Runs each of the manual's two blocks on every instance. The first prints the directory that the second needs.
put_old_data_back() {
    local id steps
    local -A old=()
    steps=$(document "An unfinished restore")
    for id in $(running_instances); do old[$id]=$(inside "$id" bash -euc "$(head -n 2 <<<"$steps")"); done
    for id in "${!old[@]}"; do inside "$id" bash -euc "$(tail -n +3 <<<"${steps/OLD/${old[$id]}}")"; done
}

# interrupt_at TEXT COMMAND...: terminates the command once it has printed the text.
interrupt_at() {
    "${@:2}" &
    while kill -0 $! 2>/dev/null && ! grep -q "$1" "$work/deploy.log"; do sleep 0.5; done
    kill $!
    wait $!
}

# crash INSTANCES: terminates them without giving their nodes time to leave.
crash() {
    local id
    power_off "$1"
    for id in $1; do
        aws autoscaling terminate-instance-in-auto-scaling-group --no-should-decrement-desired-capacity --instance-id "$id" \
            >/dev/null
    done
}

# core_instances LIFECYCLE-STATE
core_instances() {
    aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names jobnode-core --output text \
        --query "AutoScalingGroups[].Instances[?LifecycleState=='$1'][].[InstanceId]"
}

alarms() { aws cloudwatch describe-alarms --query 'sort(MetricAlarms[].AlarmName)' --output text | tr '\t' ' '; }
cluster_id() { api status | sed 's/.*"clusterId":"\([^"]*\).*/\1/'; }
has_worker() { [[ $(api status) = *'"role":"worker","alive":true'* ]]; }
has_computed() { [ "$(count_iterations)" -gt 0 ]; }

# backups_of CLUSTER-ID: prints its scheduled backups, oldest first.
backups_of() {
    aws s3 ls --recursive "jobnode-artifacts-123456789012-$AWS_REGION" | sed -n "s|.*/\(scheduled/.*-$1.backup\)|\1|p"
}

# Each takes CLUSTER-ID COUNT. The timer fires once a minute, so asking more often would only cost processor time.
has_backups() { sleep 5 && [ "$(backups_of "$1" | wc -l)" -ge "$2" ]; }
has_exactly_backups() { sleep 5 && [ "$(backups_of "$1" | wc -l)" = "$2" ]; }
