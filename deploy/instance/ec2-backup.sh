#!/usr/bin/env bash
# The scheduled backups of an EC2 cluster. Installed as /usr/lib/jobnode/ec2-backup, and run on the leader (ec2.sh). The
# objects in S3 are the schedule's only state, so a new leader continues where the last one stopped.
# Usage: ec2-backup check CLUSTER-ID   starts a backup if one is due, and publishes the metric BackupOverdue
#        ec2-backup save               saves a backup, and deletes old ones
# Environment: BACKUP_URL (s3://BUCKET/PREFIX/), BACKUP_INTERVAL (such as 30m, 1h or 7d), CLUSTER_NAME
set -euo pipefail

export AWS_MAX_ATTEMPTS=10
readonly KEEP=24 GRACE_SECONDS=600
# A name has the backup's time and its cluster's ID, which may end in "-restored". deploy/restore.sh reads the ID too.
readonly NAME='jobnode-[0-9]{8}T[0-9]{6}Z-[0-9a-z-]+[.]backup'

# Prints the names of the scheduled backups, newest first. Any other object is the user's.
list_backups() {
    local path=${BACKUP_URL#s3://} status=0
    # If S3 is unreachable, the retries must not delay the next minute's metrics.
    timeout 40 aws s3api list-objects-v2 --bucket "${path%%/*}" --prefix "${path#*/}" --query 'Contents[].[Key]' --output text |
        sed -En "s|^${path#*/}($NAME)\$|\1|p" | sort -r || status=$?
    # The AWS CLI prints nothing before its last attempt.
    [ $status != 124 ] ||
        echo "jobnode-ec2: S3 did not list $BACKUP_URL within 40 seconds. Check the subnet's route or endpoint to S3." >&2
    return $status
}

interval_seconds() {
    local -A units=([m]=60 [h]=3600 [d]=86400)
    echo $((${BACKUP_INTERVAL%?} * ${units[${BACKUP_INTERVAL: -1}]}))
}

# time_before SECONDS: prints a time as the names have it, in which form times sort as text.
time_before() { date -u -d "$1 seconds ago" +%Y%m%dT%H%M%SZ; }

check() {
    local newest is_overdue=0
    # A listing that fails counts as no backup, so that it raises the alarm.
    newest=$(list_backups | grep -F "Z-$1.backup" | cut -d- -f2 | sed -n 1p) || newest=''
    # This runs once a minute, so rounding to the nearest minute keeps the schedule from drifting.
    [[ $newest > $(time_before $(($(interval_seconds) - 30))) ]] || systemctl start --no-block jobnode-s3-backup
    [[ $newest > $(time_before $(($(interval_seconds) + GRACE_SECONDS))) ]] || is_overdue=1
    aws cloudwatch put-metric-data --namespace jobnode --metric-name BackupOverdue --dimensions "Cluster=$CLUSTER_NAME" \
        --value $is_overdue
}

# The backup goes through a file, because S3 would store a pipe that broke off as a complete object.
save() {
    local time cluster names name
    scratch=$(mktemp -d -p /var/tmp)
    trap 'rm -r "$scratch"' EXIT
    # systemd reports its timeout only in the journal, which CloudWatch does not get.
    trap 'echo "jobnode-ec2: the backup timed out or was stopped. Check that the node and S3 answer." >&2; exit 143' TERM
    # Listing comes first: a node that could not prune must not add a backup every minute.
    names=$(list_backups)
    time=$(time_before 0)
    cluster=$(jobnode backup "$scratch/backup" --json | grep -Eo '"cluster":"[^"]+' | cut -d'"' -f4)
    name=jobnode-$time-$cluster.backup
    aws s3 cp --only-show-errors "$scratch/backup" "$BACKUP_URL$name"
    echo "jobnode-ec2: saved a backup as $BACKUP_URL$name"

    # The last backup of each cluster stays, because a cluster that has lost its disks starts afresh, and saves empty ones.
    for name in $(printf '%s\n' "$name" "$names" | awk -F Z- -v keep=$KEEP 'seen[$2]++ && NR > keep'); do
        aws s3 rm --only-show-errors "$BACKUP_URL$name"
    done
}

"$@"
