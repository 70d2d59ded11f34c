#!/usr/bin/env bash
# Replaces all jobs of a cluster with those of a backup, and prints every operation. The cluster may be running, empty or without
# a quorum. Its address, CA and token file stay. After an interruption, run it again.
# Usage: deploy/restore.sh                  lists the stack's backups
#        deploy/restore.sh [--yes] BACKUP   restores one of those, a local file, or an s3:// address
# Environment: BACKUP=no (do not save the cluster's present state first), and the variables of deploy/lib/account.sh
set -euo pipefail

folder=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/lib/account.sh
. "$folder/lib/account.sh"
# shellcheck source=deploy/lib/parameters.sh
. "$folder/lib/parameters.sh"
# shellcheck source=deploy/lib/bucket.sh
. "$folder/lib/bucket.sh"
# shellcheck source=deploy/lib/nodes.sh
. "$folder/lib/nodes.sh"

# cluster_of NAME: a scheduled backup has its cluster's ID in its name, and one from save_backup in its metadata.
cluster_of() {
    if [[ $1 =~ ^scheduled/jobnode-[0-9T]+Z-([0-9a-z-]+)[.]backup$ ]]; then
        echo "${BASH_REMATCH[1]}"
    else
        run aws s3api head-object --bucket "$bucket" --key "$prefix$1" --query "Metadata.cluster || 'unknown'" --output text
    fi
}

print_row() { printf '%-19s  %-25s  %12s  %s\n' "$@"; }

list_backups() {
    local objects time size key name rows=''
    objects=$(run aws s3api list-objects-v2 --bucket "$bucket" --prefix "$prefix" --output text \
        --query 'Contents[].[LastModified, Size, Key]' | sort)
    while IFS=$'\t' read -r time size key; do
        name=${key#"$prefix"}
        [[ -n $name && $name != */ && ! $name =~ $upload_pattern ]] || continue
        rows+=$(print_row "${time:0:10} ${time:11:8}" "$(cluster_of "$name")" "$size" "$name")$'\n'
    done <<<"$objects"
    if [ -z "$rows" ]; then
        echo "There is no backup in s3://$bucket/$prefix. To restore a local file: $(command_for restore.sh) FILE"
        return
    fi
    printf '\nThe backups in %s:\n' "s3://$bucket/$prefix"
    print_row "TIME (UTC)" CLUSTER BYTES BACKUP
    echo "$rows"
    echo "A cluster that has lost its disks starts afresh with another ID, so the newest backup may lack your jobs."
    echo "To restore one: $(command_for restore.sh) BACKUP"
}

# run_step STEP INSTANCES: runs a function of restore-node.sh. It names the instances, 50 at most per command, because a tag would
# silently skip those that Systems Manager does not know. Adds the commands to $command_ids.
run_step() {
    local batch status=0 script=/run/jobnode-restore-node
    for batch in $(xargs -n 50 <<<"$2" | tr ' ' ,); do
        # shellcheck disable=SC2086  # one argument per instance
        run_command "aws s3 cp --only-show-errors $staged_script $script; echo $script_checksum $script | sha256sum -c --quiet;\
 bash $script $1" --instance-ids ${batch//,/ } || status=$?
        command_ids+=" $command_id"
        [ $status = 0 ] || return $status
    done
}

# on_workers STEP: runs it on those of $workers that still exist. One that is reclaimed or scaled in meanwhile fails the command
# for all.
on_workers() {
    local running
    for _ in 1 2 3; do
        running=$(instances_of workers) && run_step "$1" "$(grep -xF "$workers" <<<"$running")" && return
    done
    return 1
}

# Sets $core and $workers to the instances, $ready to the core nodes that serve requests, and $held to the instances that an
# earlier restore keeps stopped. Fails unless all take commands.
survey_instances() {
    local states is_complete=yes command_ids='' command_seconds=120
    core=$(instances_of core)
    workers=$(instances_of workers)
    [ -n "$core" ] || fail "the stack has no core node. To see why: aws autoscaling describe-scaling-activities $aws_options" \
        "--auto-scaling-group-name $stack-core"
    { run_step report_state "$core" && on_workers report_state; } || is_complete=''
    states=$(command_output "$command_ids" | sort -u)
    held=$(awk '$2 == "held" { print $1 }' <<<"$states")
    [ -n "$is_complete" ] ||
        fail "not every instance takes commands, see above. Wait for one that is booting, or terminate one that hangs. Then run" \
            "this again."
    states=$(grep -wF "$core" <<<"$states" | grep -E '[[:space:]](ready|down|held)$' || true)
    [ "$(grep -c . <<<"$states")" = "$(grep -c . <<<"$core")" ] ||
        fail "not every core node has reported its state. Run this again."
    ready=$(awk '$2 == "ready" { print $1 }' <<<"$states")
}

explain_held() {
    echo "An earlier restore is unfinished, and keeps these instances stopped: ${held//$'\n'/ }. Either complete a restore, or" \
        "return to the data that it has set aside: see docs/ec2.md#an-unfinished-restore."
}

confirm() {
    local answer
    printf '\n%s\n' "$chosen holds $jobs. It replaces all jobs and results of the stack $stack in $AWS_REGION."
    echo "Stored tokens and settings go back to the backup too, so tokens that you have revoked since become valid again."
    [ -n "$ready" ] || echo "The cluster does not answer, so its present state cannot be saved to S3."
    if [ -n "$held" ]; then
        explain_held
    elif [ -z "$ready" ]; then
        echo "If a voter still has its data, you can keep its newer jobs instead: see docs/recovery.md#most-voters-are-lost."
    fi
    [ -z "$sure" ] || return 0
    echo "Type the stack's name to continue:"
    read -r answer || true
    [ "${answer:-}" = "$stack" ] || fail "the restore was not confirmed."
}

# Removes this run's temporary files, and says in which state it leaves the cluster.
finish() {
    local url command_seconds=60
    if [ "$phase" = checking ] && [ -n "$first" ]; then
        run_step discard_trial "$first" || echo "Warning: /var/lib/jobnode-restore is left on $first." >&2
    fi
    for url in "$staged_backup" "$staged_script"; do
        run aws s3 rm --only-show-errors "$url" || echo "Warning: the temporary file $url is left." >&2
    done
    case $phase in
        checking) if [ -n "$held" ]; then explain_held; else echo "Nothing was restored, and no node was stopped."; fi >&2 ;;
        restoring) echo "The restore is incomplete, and nodes may stay stopped until you run it again:" \
            "$(command_for restore.sh) $(printf %q "$chosen")" >&2 ;;
        restored) printf '\n%s\n' "Restored $jobs on $(grep -c . <<<"$core") core nodes, at the same address." ;;
    esac
    [ -z "$backup" ] || echo "The cluster's previous state is saved as $backup."
    [ -z "$backup" ] || [ -z "$held" ] || echo "It may already be restored in part. The first attempt's backup has the state before."
    [ "$phase" = checking ] || echo "Each instance keeps its old data in /var/lib/jobnode-before-restore-* until it is replaced."
}

sure='' chosen=''
for argument in "$@"; do
    if [ "$argument" = --yes ]; then
        sure=yes
    elif [[ -z $chosen && $argument = [!-]* ]]; then
        chosen=$argument
    else
        fail "unexpected argument: '$argument'. Usage: deploy/restore.sh [[--yes] BACKUP]"
    fi
done
[ -z "$sure" ] || [ -n "$chosen" ] || fail "--yes needs a backup. To list them: $(command_for restore.sh)"

read_stack
[ -n "$existing" ] || fail "there is no stack $stack in $AWS_REGION. Check STACK and AWS_REGION, or run deploy/deploy.sh."
bucket=$(deployed Bucket)
if [ -z "$chosen" ]; then
    list_backups
    exit
fi
[[ $(deployed StackStatus) != *_IN_PROGRESS ]] ||
    fail "the stack is still busy ($(deployed StackStatus)), and may replace nodes. Run this again once it has finished."

# The nodes get a copy of the backup, because they may read only the stack's prefix.
source=$chosen
[[ -f $chosen || $chosen = s3://* ]] || source=s3://$bucket/$prefix$chosen
run_id=$(openssl rand -hex 32)
script_checksum=$(sha256 "$folder/instance/restore-node.sh")
staged_backup=s3://$bucket/${prefix}restore-$run_id
# The name is this run's own, so a command that is delivered after the run has ended finds no script.
staged_script=s3://$bucket/${prefix}restore-$(openssl rand -hex 32)
run aws s3 cp --only-show-errors "$source" "$staged_backup" ||
    fail "$chosen could not be copied, see above. Name a local file, or a backup from this list: $(command_for restore.sh)"
phase=checking first='' backup='' held='' command_ids=''
trap finish EXIT
run aws s3 cp --only-show-errors "$folder/instance/restore-node.sh" "$staged_script"

survey_instances
# An instance that is in service comes first, because the hook of any other may time out while the user decides.
first=$({ core_nodes && echo "$core"; } | tr '\t' '\n' | grep -xF "$core" | sed -n 1p)
run_step "try_backup $run_id $staged_backup" "$first" || fail "$first could not restore $chosen, see above."
jobs=$(command_output "$command_id" | sed -n 's/.* now holds \([^ ]* jobs*\)\..*/\1/p')
[ -n "$jobs" ] || fail "$first did not report the number of jobs in $chosen. Run this again."
confirm

# Instances may have come and gone meanwhile.
was_ready=$ready
survey_instances
grep -qxF "$first" <<<"$core" || fail "$first, which has tried the backup, is gone. Run this again."
if [ -n "$was_ready$ready" ] && [ "${BACKUP:-}" != no ]; then
    save_backup "${ready:-$was_ready}" ||
        fail "the cluster's present state could not be saved, see above. To do without, set BACKUP=no."
    workers=$(instances_of workers)
fi

phase=restoring
on_workers stop_node
run_step stop_node "$core"
# The other nodes must find a leader. But a node that has restored no jobs may wait for them, as a new one does.
health_check=/readyz
[ "$jobs" != "0 jobs" ] || health_check=/livez
run_step "start_restored $run_id $health_check" "$first"
run_step "start_node /readyz/voter" "$core"
phase=restored
command_seconds=120
on_workers start_node || fail "some workers may still be stopped, see above. Do not restore again: terminate them, and" \
    "their group replaces them. The workers were: ${workers//$'\n'/ }"
