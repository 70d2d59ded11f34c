#!/usr/bin/env bash
# Configures an EC2 instance as a cluster node. Installed as /usr/lib/jobnode/ec2. The user data (deploy/ec2-userdata.sh) runs
# it with the settings in the environment; the systemd units that it writes pass the name of a single function to run.
set -euo pipefail

PEERS=${PEERS:-} EXPECT=${EXPECT:-3} SSM_PATH=${SSM_PATH:-} LOG_GROUP=${LOG_GROUP:-} CLUSTER_NAME=${CLUSTER_NAME:-}
NODE_SETTINGS=${NODE_SETTINGS:-} BACKUP_URL=${BACKUP_URL:-} BACKUP_INTERVAL=${BACKUP_INTERVAL:-}
# AWS throttles API calls, and a new Auto Scaling group makes many at once.
export AWS_MAX_ATTEMPTS=10
readonly SETTINGS=/etc/jobnode AGENT=/usr/lib/jobnode/ec2 UNITS=/etc/systemd/system API=http://127.0.0.1:5000
readonly IDLE=/run/jobnode-workers-idle LOG=/var/log/jobnode.log READY_SECONDS=1200
# For grep -Ei: a line of api-tokens whose scopes include admin.
ADMIN_LINE='^[^[:alnum:]#*]*[[:alnum:]._~+/=-]{16,}[^[:space:]]?[[:space:]]+'
ADMIN_LINE+='([a-z]+[[:space:]]*[,;][[:space:]]*)*admin([^[:alnum:]]|$)'

fail() {
    echo "jobnode-ec2: $*" >&2
    exit 1
}

metadata() {
    local url=http://169.254.169.254/latest token
    token=$(curl -fsS --max-time 5 --retry 5 -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' "$url/api/token")
    curl -fsS --max-time 5 --retry 5 -H "X-aws-ec2-metadata-token: $token" "$url/meta-data/$1"
}

# store_secret NAME TEXT
store_secret() {
    [ "$2" != "$(cat "$SETTINGS/$1" 2>/dev/null)" ] || return 0
    install -m 0640 -g jobnode /dev/stdin "$SETTINGS/$1.new" <<<"$2"
    mv "$SETTINGS/$1.new" "$SETTINGS/$1"
}

# Reads api-tokens, and prints the lines for this instance's own commands, which use the first of them.
select_admin_tokens() {
    local tokens
    tokens=$(cat)
    grep -Ei "$ADMIN_LINE" <<<"$tokens" && return
    echo "jobnode-ec2: no token in $SSM_PATH/api-tokens has the scope admin, so this node cannot leave when it is terminated." >&2
    echo "$tokens"
}

# Also runs every 15 minutes. The node reloads changed files automatically.
fetch_secrets() {
    local name text
    for name in ca.pem node.pem node-key.pem join-token api-tokens; do
        text=$(aws ssm get-parameter --name "$SSM_PATH/$name" --with-decryption --query Parameter.Value --output text)
        store_secret $name "$text"
    done
    store_secret admin-token "$(select_admin_tokens <"$SETTINGS/api-tokens")"
}

# Enables TLS and tokens on a running node. All nodes must switch at the same time, because nodes with and without TLS reject
# each other.
secure() {
    fetch_secrets
    sed -i "s|^SSM_PATH=.*|SSM_PATH=\"$SSM_PATH\"|" "$SETTINGS/ec2.env"
    systemctl enable --now jobnode-secrets.timer
    systemctl restart jobnode
}

# Runs before every node start, because the instances matching PEERS may have changed. If AWS is unreachable, the previous
# settings stay in effect.
configure() {
    local address zone life hosts peers=$PEERS
    address=$(metadata local-ipv4)
    zone=$(metadata placement/availability-zone)
    life=$(metadata instance-life-cycle)
    # Allow the instance's public host name, if it has one.
    hosts=$(tr ' ' '\n' <<<"$NODE_SETTINGS" | sed -n 's/^JOBNODE_ALLOW_HOST=//p'),$(metadata public-hostname 2>/dev/null || true)
    if [[ $PEERS = *=* ]]; then
        peers=$(aws ec2 describe-instances --filters "Name=tag:${PEERS%%=*},Values=${PEERS#*=}" \
            Name=instance-state-name,Values=pending,running --output text \
            --query 'Reservations[].Instances[].PrivateIpAddress' | tr -s '[:space:]' '\n' | sort | paste -sd,)
        # DescribeInstances is eventually consistent. With no peers, the node would bootstrap a separate cluster.
        [ -n "$peers" ] || fail "EC2 does not list any instance with the tag $PEERS yet."
    fi
    {
        echo "JOBNODE_LISTEN=0.0.0.0:5000"
        echo "JOBNODE_CLUSTER_LISTEN=0.0.0.0:5001"
        echo "JOBNODE_ADVERTISE=$address:5001"
        echo "JOBNODE_ZONE=$zone"
        if [ -n "$peers" ]; then
            echo "JOBNODE_PEERS=$peers"
            echo "JOBNODE_BOOTSTRAP_EXPECT=$EXPECT"
            # Spot instances can all be reclaimed at once, so they must not be voters.
            [ "$life" != spot ] || echo "JOBNODE_COMPUTE_ONLY=true"
        fi
        if [ -n "$SSM_PATH" ]; then
            echo "JOBNODE_CLUSTER_CA=$SETTINGS/ca.pem"
            echo "JOBNODE_CLUSTER_CERT=$SETTINGS/node.pem"
            echo "JOBNODE_CLUSTER_KEY=$SETTINGS/node-key.pem"
            echo "JOBNODE_JOIN_TOKEN_FILE=$SETTINGS/join-token"
            echo "JOBNODE_API_TOKEN_FILE=$SETTINGS/api-tokens"
            echo "JOBNODE_API_CERT=$SETTINGS/node.pem"
            echo "JOBNODE_API_KEY=$SETTINGS/node-key.pem"
            echo "JOBNODE_API_HTTP=true"
            # For running 'jobnode' commands on this instance.
            echo "JOBNODE_TOKEN_FILE=$SETTINGS/admin-token"
        else
            echo "JOBNODE_INSECURE=true"
        fi
        tr ' ' '\n' <<<"$NODE_SETTINGS" | sed '/^JOBNODE_ALLOW_HOST=/d'
        echo "JOBNODE_ALLOW_HOST=$hosts"
    } >"$SETTINGS/jobnode.env.$$"
    mv "$SETTINGS/jobnode.env.$$" "$SETTINGS/jobnode.env"
}

# Runs when the node stops. If the instance is terminating rather than rebooting, the node leaves the cluster permanently.
leave() {
    local state
    state=$(aws ec2 describe-instances --instance-ids "$(metadata instance-id)" --output text \
        --query 'Reservations[].Instances[].State.Name')
    case $state in
        shutting-down | terminated) jobnode drain --leave ;;
    esac
}

# Runs every minute, but acts only on the leader: publishes the metrics, starts a backup if one is due, and scales the workers.
# The stack's alarm goes off when NodesWanted stops.
publish() {
    local status wanted cluster
    curl -fs --max-time 10 -o /dev/null $API/readyz || return 0
    status=$(jobnode status --json)
    [[ $status = *'"role":"leader","state"'* ]] || return 0
    wanted=${status##*'"nodesWanted":'}
    wanted=${wanted%%,*}
    aws cloudwatch put-metric-data --namespace jobnode --metric-name NodesWanted --dimensions "Cluster=$CLUSTER_NAME" \
        --value "$wanted"
    if [ -n "$BACKUP_URL" ]; then
        cluster=${status#*'"clusterId":"'}
        $AGENT-backup check "${cluster%%'"'*}" || echo "jobnode-ec2: the backups could not be checked." >&2
    fi
    scale_workers "$wanted"
}

# scale_workers NODES-WANTED: scales in only after five consecutive checks have found surplus workers.
scale_workers() {
    local wanted min max workers times=0
    read -r min max workers <<<"$(aws autoscaling describe-auto-scaling-groups --output text \
        --auto-scaling-group-names "$CLUSTER_NAME-workers" --query 'AutoScalingGroups[].[MinSize,MaxSize,DesiredCapacity]')"
    [ -n "$workers" ] || return 0
    wanted=$(($1 - EXPECT))
    wanted=$((wanted < min ? min : wanted > max ? max : wanted))
    if [ "$wanted" -lt "$workers" ]; then
        times=$(($(cat "$IDLE" 2>/dev/null || echo 0) + 1))
        echo "$times" >"$IDLE"
        [ "$times" -ge 5 ] || return 0
    fi
    rm -f "$IDLE"
    [ "$wanted" -eq "$workers" ] || aws autoscaling set-desired-capacity --auto-scaling-group-name "$CLUSTER_NAME-workers" \
        --desired-capacity "$wanted"
}

write_units() {
    local name
    for name in PEERS EXPECT SSM_PATH CLUSTER_NAME NODE_SETTINGS BACKUP_URL BACKUP_INTERVAL AWS_DEFAULT_REGION; do
        echo "$name=\"${!name}\""
    done >"$SETTINGS/ec2.env"
    mkdir -p "$UNITS/jobnode.service.d"
    cat >"$UNITS/jobnode.service.d/ec2.conf" <<UNIT
[Service]
EnvironmentFile=$SETTINGS/ec2.env
ExecStartPre=-+timeout 60 $AGENT configure
ExecStop=-+$AGENT leave
UNIT
    # A group replaces only instances that fail EC2's checks, so a node that was drained would stay down for good.
    [[ $PEERS != aws:autoscaling:groupName=* ]] || echo Restart=always >>"$UNITS/jobnode.service.d/ec2.conf"
    cat >"$UNITS/jobnode-publish.service" <<UNIT
[Service]
Type=oneshot
EnvironmentFile=$SETTINGS/ec2.env
EnvironmentFile=$SETTINGS/jobnode.env
ExecStart=$AGENT publish
UNIT
    cat >"$UNITS/jobnode-publish.timer" <<UNIT
[Timer]
OnCalendar=minutely
[Install]
WantedBy=timers.target
UNIT
    # A unit of its own, so that a long backup does not hold up the metrics.
    cat >"$UNITS/jobnode-s3-backup.service" <<UNIT
[Service]
Type=oneshot
EnvironmentFile=$SETTINGS/ec2.env
EnvironmentFile=$SETTINGS/jobnode.env
ExecStart=$AGENT-backup save
TimeoutStartSec=50min
UNIT
    cat >"$UNITS/jobnode-secrets.service" <<UNIT
[Service]
Type=oneshot
EnvironmentFile=$SETTINGS/ec2.env
ExecStart=$AGENT fetch_secrets
UNIT
    cat >"$UNITS/jobnode-secrets.timer" <<UNIT
[Timer]
OnCalendar=*:0/15
RandomizedDelaySec=60
[Install]
WantedBy=timers.target
UNIT
    # For 'jobnode' commands in an administrator's shell.
    echo "[ ! -r $SETTINGS/admin-token ] || export JOBNODE_TOKEN_FILE=$SETTINGS/admin-token" >/etc/profile.d/jobnode.sh
}

# The CloudWatch agent cannot read the journal, only files.
log_to_file() {
    printf 'StandardOutput=append:%s\nStandardError=append:%s\n' $LOG $LOG |
        tee -a "$UNITS/jobnode-s3-backup.service" >>"$UNITS/jobnode.service.d/ec2.conf"
    printf '%s {\n%s\n%s\n%s\n%s\n}\n' $LOG 'size 50M' 'rotate 1' copytruncate missingok >/etc/logrotate.d/jobnode
}

start_log_agent() {
    local agent=/opt/aws/amazon-cloudwatch-agent attempts=0
    # At boot, the SSM agent updates itself. dnf then fails instead of waiting for the RPM lock, or loses its downloads.
    until [ -d $agent ] || timeout 120 dnf -q -y install amazon-cloudwatch-agent; do
        [ $((++attempts)) -lt 8 ] && [ "$SECONDS" -lt 300 ] || return 1
        sleep $((2 * attempts))
    done
    cat >$agent/etc/jobnode.json <<JSON
{"logs": {"logs_collected": {"files": {"collect_list": [
  {"file_path": "$LOG", "log_group_name": "$LOG_GROUP", "log_stream_name": "{instance_id}"}]}}}}
JSON
    $agent/bin/amazon-cloudwatch-agent-ctl -a fetch-config -m ec2 -s -c file:$agent/etc/jobnode.json
}

# Sends the end of the boot's output and the node's log to CloudWatch, without the agent. An instance that fails to start is
# terminated, and its disk with it.
send_boot_log() {
    local stream text
    [ -n "$LOG_GROUP" ] || return 0
    stream=$(metadata instance-id)-boot
    text=$(tail -n 20 /var/log/cloud-init-output.log $LOG 2>/dev/null | tr -cd ' -~\n' | cut -c-500 |
        sed 's/[\\"]/\\&/g; s/$/\\n/' | tr -d '\n') || true
    aws logs create-log-stream --log-group-name "$LOG_GROUP" --log-stream-name "$stream" || true
    aws logs put-log-events --log-group-name "$LOG_GROUP" --log-stream-name "$stream" \
        --log-events "[{\"timestamp\": $(date +%s)000, \"message\": \"$stream:\\n$text\"}]" >/dev/null
}

# Prints the reason and the HTTP status. /readyz alone succeeds before a new voter has caught up, and a rolling update would
# then terminate the next one too early.
probe() { curl -sS --max-time 5 -w ' %{http_code}' $API/readyz/voter 2>&1 || true; }

wait_until_ready() {
    local before
    until [[ $(probe) = *' 200' ]]; do
        # systemd does not restart the node after this exit code.
        [ "$(systemctl show --property ExecMainStatus --value jobnode)" != 2 ] || fail "the node rejects a setting; see its log."
        [ "$SECONDS" -lt $READY_SECONDS ] || fail "the node is not ready after $((READY_SECONDS / 60)) minutes: $(probe)"
        sleep 3
        before=$(<"$SETTINGS/jobnode.env")
        $AGENT configure || continue
        [ "$before" = "$(<"$SETTINGS/jobnode.env")" ] || systemctl restart jobnode
    done
}

# has_departing_node GROUP: whether a terminating instance of the group still runs its node. If AWS cannot tell, assume so. An
# instance on a failed host can be terminating for hours, but its node no longer votes.
has_departing_node() {
    local ids addresses address
    ids=$(aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names "$1" --output text \
        --query "AutoScalingGroups[].Instances[?starts_with(LifecycleState, 'Terminating')][].InstanceId") || return 0
    [ -n "$ids" ] || return 1
    addresses=$(aws ec2 describe-instances --filters "Name=instance-id,Values=${ids//[[:space:]]/,}" --output text \
        --query 'Reservations[].Instances[].PrivateIpAddress') || return 0
    for address in $addresses; do
        ! curl -s --max-time 5 --retry 2 -o /dev/null "http://$address:5000/livez" || return 0
    done
    return 1
}

# Completes the launch lifecycle hook once the node is in service. The group replaces instances that never complete it.
report_when_ready() {
    local group is_stuck=''
    wait_until_ready
    group=$(aws autoscaling describe-auto-scaling-instances --instance-ids "$(metadata instance-id)" --output text \
        --query 'AutoScalingInstances[].AutoScalingGroupName')
    [ -n "$group" ] || return 0
    # The instance that this one replaces still votes while the load balancer deregisters it, so no voter seems to be missing.
    while [ -z "$is_stuck" ] && has_departing_node "$group"; do
        [ "$SECONDS" -lt $READY_SECONDS ] || is_stuck=yes
        sleep 5
    done
    # The leader takes a few seconds to miss a node that has stopped without leaving.
    sleep 10
    wait_until_ready
    aws autoscaling complete-lifecycle-action --lifecycle-hook-name jobnode-launching \
        --auto-scaling-group-name "$group" --instance-id "$(metadata instance-id)" --lifecycle-action-result CONTINUE ||
        echo "jobnode-ec2: the Auto Scaling group is not waiting for this instance."
    # This instance stays in service. The failure only stops a rolling update, which would terminate another voter.
    [ -z "$is_stuck" ] || fail "a terminating instance of $group still runs its node, so no update can go on."
}

if [ $# -gt 0 ]; then
    "$1"
    exit
fi

AWS_DEFAULT_REGION=$(metadata placement/region)
export AWS_DEFAULT_REGION
trap '[ $? = 0 ] || send_boot_log' EXIT
systemd-sysusers jobnode.conf
systemd-tmpfiles --create jobnode.conf
[ -z "$SSM_PATH" ] || fetch_secrets
write_units
[ -z "$LOG_GROUP" ] || log_to_file
until $AGENT configure; do
    [ "$SECONDS" -lt 600 ] || fail "the node could not be configured within 10 minutes."
    sleep 3
done
systemctl daemon-reload
systemctl enable jobnode
systemctl restart jobnode
[ -z "$SSM_PATH" ] || systemctl enable --now jobnode-secrets.timer
[ -z "$CLUSTER_NAME" ] || systemctl enable --now jobnode-publish.timer
if [ -n "$LOG_GROUP" ] && ! start_log_agent; then
    echo "jobnode-ec2: the CloudWatch agent could not be started, so this node's log is only in $LOG." >&2
    send_boot_log || true
fi
report_when_ready
