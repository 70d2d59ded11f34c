# Sourced by several scripts. Runs commands on the nodes through Systems Manager, which works from any address.
# shellcheck shell=bash disable=SC2154

command_seconds=900

# run_command COMMAND TARGET-OPTION...: runs a command as root, with the settings of ec2.sh, and waits for it. The command
# must not contain double quotes or backslashes. Waits up to $command_seconds, and succeeds only if every invocation has. Sets
# $command_id, and $missed to the instances whose invocation has not.
run_command() {
    local status second unfinished
    missed=''
    command_id=$(run aws ssm send-command --document-name AWS-RunShellScript --output text --query Command.CommandId "${@:2}" \
        --parameters "{\"commands\": [\"set -ae; . /etc/jobnode/ec2.env; $1\"]}") || return
    for ((second = 0; second < command_seconds; second += 5)); do
        status=$(run aws ssm list-commands --command-id "$command_id" --query 'Commands[0].Status' --output text) || return
        if [ "$status" = Success ]; then
            # Systems Manager is eventually consistent, so its list of invocations may lag behind.
            unfinished=$(run aws ssm list-command-invocations --command-id "$command_id" --output text \
                --query "CommandInvocations[?Status=='Pending' || Status=='InProgress' || Status=='Delayed'].[InstanceId]") ||
                return
        fi
        case $status in Pending | InProgress | None) ;; Success) [ -n "$unfinished" ] || break ;; *) break ;; esac
        sleep 5
    done
    # A command is a Success even if some invocations were undeliverable (Systems Manager, "Understanding command statuses").
    missed=$(run aws ssm list-command-invocations --command-id "$command_id" --output text \
        --query "CommandInvocations[?Status!='Success'].[InstanceId]") || { missed='' && return 1; }
    [ "$status" != Success ] || [ -n "$missed" ] || return 0
    echo "The command did not succeed on every instance (its overall status is $status):" >&2
    run aws ssm list-command-invocations --command-id "$command_id" --details --output text \
        --query "CommandInvocations[?Status!='Success'].[InstanceId, StatusDetails, CommandPlugins[0].Output]" >&2
    return 1
}

# command_output COMMAND-IDS: prints each instance's ID, followed by its output.
command_output() {
    local id
    for id in $1; do
        run aws ssm list-command-invocations --command-id "$id" --details --output text \
            --query 'CommandInvocations[].[InstanceId, CommandPlugins[0].Output]' || return
    done
}

# instances_of GROUP: unlike core_nodes, this includes the instances that wait in their lifecycle hook for a quorum.
instances_of() {
    run aws ec2 describe-instances --output text --query 'Reservations[].Instances[].[InstanceId]' \
        --filters "Name=tag:aws:autoscaling:groupName,Values=$stack-$1" Name=instance-state-name,Values=pending,running
}

# missed_only_terminated: whether the last command failed only on instances that no longer run.
missed_only_terminated() {
    local running
    [ -n "$missed" ] && running=$(instances_of core && instances_of workers) && ! grep -qxF "$missed" <<<"$running"
}

# on_nodes COMMAND: runs one that fetches the secrets on every node. The replacement of a terminated instance does so as it boots.
on_nodes() {
    ! run_command "$1" --targets "Key=tag:aws:autoscaling:groupName,Values=$stack-core,$stack-workers" || return 0
    missed_only_terminated ||
        fail "not every node got its secrets, see above. Wait for an instance that is booting, or terminate one that hangs." \
            "Then run this again."
    echo "Those instances no longer run, so they need no secrets." >&2
}

# The nodes would otherwise fetch them within 15 minutes.
push_secrets() { on_nodes "/usr/lib/jobnode/ec2 fetch_secrets"; }

core_nodes() {
    run aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names "$stack-core" --output text \
        --query "AutoScalingGroups[].Instances[?LifecycleState=='InService'][].InstanceId"
}

# save_backup INSTANCES: has one of these core nodes save a backup in S3, and sets $backup to its address.
save_backup() {
    local url
    url=s3://$(deployed Bucket)/${prefix}backup-$stack-$(date -u +%Y%m%dT%H%M%SZ)
    upload_backup "$url" "$1" || return
    backup=$url
    echo "Saved a backup as $backup."
}

# upload_backup URL INSTANCES: the nodes may write only that object, and only meanwhile. The template cannot grant this, because
# the backup precedes the update that would apply it.
upload_backup() (
    local role id command
    role=$(run aws cloudformation describe-stack-resource --stack-name "$stack" --logical-resource-id NodeRole --output text \
        --query StackResourceDetail.PhysicalResourceId) || exit
    run aws iam put-role-policy --role-name "$role" --policy-name backup --policy-document "{\"Version\": \"2012-10-17\",\
 \"Statement\": [{\"Effect\": \"Allow\", \"Action\": \"s3:PutObject\", \"Resource\": \"arn:*:s3:::${1#s3://}\"}]}" || exit
    # shellcheck disable=SC2064  # $role is local
    trap "run aws iam delete-role-policy --role-name $role --policy-name backup" EXIT

    # shellcheck disable=SC2016  # expanded on the node
    command='. /etc/jobnode/jobnode.env; cd $(mktemp -d -p /var/tmp); trap '\''rm -r $PWD'\'' EXIT;'
    command+=" jobnode backup backup >saved; cluster=\$(grep -Eo 'of cluster [0-9a-z-]+' saved | cut -d' ' -f3);"
    # IAM takes a while to apply the policy.
    command+=" for try in 1 2 3 4 5 6; do aws s3 cp --only-show-errors backup $1 --metadata cluster=\${cluster:-unknown} &&"
    command+=' exit; sleep 10; done; exit 1'
    for id in $2; do
        ! run_command "$command" --instance-ids "$id" || exit 0
    done
    exit 1
)
