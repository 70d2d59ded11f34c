#!/usr/bin/env bash
# The steps of deploy/restore.sh that run on an instance, as root. That script sends this one along, so that it also works on
# a stack with an older package. Usage: restore-node.sh FUNCTION [ARGUMENT...]
set -euo pipefail

export AWS_MAX_ATTEMPTS=10
readonly DATA=/var/lib/jobnode SCRATCH=/var/lib/jobnode-restore API=http://127.0.0.1:5000 WAIT_SECONDS=840
# While this drop-in exists, systemd skips every start of the node. Otherwise a reboot, or a boot script that is still waiting for
# a quorum, could start emptied nodes, which would form a cluster of their own.
readonly HOLD=/etc/systemd/system/jobnode.service.d/restore.conf

fail() {
    echo "$*" >&2
    exit 1
}

report_state() {
    [ -e /etc/jobnode/jobnode.env ] || fail "This instance is still booting."
    if [ -e $HOLD ]; then
        echo held
    # The retries outlast an election.
    elif curl -fs --max-time 5 --retry 3 -o /dev/null $API/readyz; then
        echo ready
    else
        echo down
    fi
}

# try_backup RUN URL: restores the backup to a scratch directory. Each run has its own, because a command of an interrupted run
# may still be writing.
try_backup() {
    discard_trial
    install -d -m 700 $SCRATCH "$SCRATCH/$1"
    cd "$SCRATCH/$1"
    aws s3 cp --only-show-errors "$2" backup
    jobnode restore backup --data-dir data
    rm backup
}

discard_trial() { rm -rf $SCRATCH; }

stop_node() {
    printf '[Unit]\nConditionPathExists=!%s\n' $HOLD >$HOLD
    sync $HOLD
    systemctl daemon-reload
    systemctl stop jobnode
    # A single rename to a new name can neither be interrupted halfway nor overwrite what an earlier run has set aside.
    [ ! -d $DATA ] || mv -T $DATA "$(mktemp -d "$DATA-before-restore-$(date -u +%Y%m%dT%H%M%SZ)-XXXX")"
    complete_launch
}

# An instance that was launched without a quorum waits in its lifecycle hook, and its boot script may have given up. Its group
# would terminate it when the hook times out, even in the middle of the restore.
complete_launch() {
    # The agent of Systems Manager sets this variable for each command.
    local id=$AWS_SSM_INSTANCE_ID group
    group=$(aws autoscaling describe-auto-scaling-instances --instance-ids "$id" --output text \
        --query "AutoScalingInstances[?LifecycleState=='Pending:Wait'].AutoScalingGroupName")
    [ -z "$group" ] || aws autoscaling complete-lifecycle-action --lifecycle-hook-name jobnode-launching \
        --auto-scaling-group-name "$group" --instance-id "$id" --lifecycle-action-result CONTINUE
}

# start_restored RUN PATH: starts the node on the data of try_backup, and waits for that health check.
start_restored() {
    chown -R jobnode: "$SCRATCH/$1/data"
    mv -T "$SCRATCH/$1/data" $DATA
    sync -f $DATA
    start_node "$2"
}

# start_node [PATH]: starts the node, and waits for that health check.
start_node() {
    discard_trial
    rm -f $HOLD
    systemctl daemon-reload
    systemctl start jobnode
    [ $# -gt 0 ] || return 0
    until curl -fs --max-time 5 -o /dev/null "$API$1"; do
        [ $SECONDS -lt $WAIT_SECONDS ] ||
            fail "The node does not pass $1: $(curl -sS --max-time 5 "$API$1" 2>&1; tail -n 5 /var/log/jobnode.log)"
        sleep 2
    done
}

"$@"
