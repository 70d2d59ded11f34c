# Sourced by scripts/rehearsals/ec2.sh. Simulates AWS and its instances. $work is the directory of the sandbox.
# shellcheck shell=bash disable=SC2154

# The address of the machine that calls the API and AWS.
readonly CALLER=172.31.255.254

readonly HOSTS=$PWD/scripts/rehearsals/hosts.sh

# until_true COMMAND...: retries the command until it succeeds, for up to 15 minutes.
until_true() {
    local deadline=$((SECONDS + 900))
    until "$@"; do
        [ $SECONDS -lt $deadline ] || fail "timed out waiting for: $*"
        sleep 0.5
    done
}

answers() { curl -fs --max-time 5 -o /dev/null "$1"; }

# add_host_name NAME ADDRESS: resolves on this machine only, not on the instances.
add_host_name() { echo "$2 $1" >>/etc/hosts; }

# account NAME VALUE: changes a setting of scripts/rehearsals/ec2/account.py.
account() { echo "$2" >"$work/account/$1"; }

use_region() { export AWS_REGION=$1 AWS_DEFAULT_REGION=$1; }

# As on macOS, openssl writes explicit curve parameters unless it is told otherwise.
use_a_mac() {
    install /dev/stdin "$work/bin/openssl" <<OPENSSL
#!/usr/bin/env bash
[[ \$* != *ec_paramgen_curve* || \$* = *ec_param_enc* ]] || set -- "\$@" -pkeyopt ec_param_enc:explicit
exec $(command -v openssl) "\$@"
OPENSSL
    hash -r
}

start_cloud() {
    mkdir -p "$work"/{bin,home,account}
    ip link add hosts type bridge
    ip addr add $CALLER/16 dev hosts
    ip link set hosts up
    cp /etc/hosts "$work/names"
    mount --bind "$work/names" /etc/hosts
    add_host_name checkip.amazonaws.com $CALLER

    cp scripts/rehearsals/ec2/cli.py "$tools"
    # A wrapper that points the AWS CLI at the mock.
    cat >"$work/bin/aws" <<AWS
#!/usr/bin/env bash
export AWS_ENDPOINT_URL=http://$CALLER:80 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test
export AWS_EC2_METADATA_DISABLED=true AWS_RETRY_MODE=standard
[ "\$1" != --serve ] || exec "$tools/bin/python" "$tools/cli.py" --serve
exec "$tools/bin/python" -S "$tools/cli.py" "\$@"
AWS
    # The plugin that the AWS CLI starts for a shell on an instance. It inherits the caller's stdin.
    cat >"$work/bin/session-manager-plugin" <<PLUGIN
#!/usr/bin/env bash
[ "\$1" != --version ] || exec echo 1.2.707.0
target=\$(sed 's/.*"Target": "\([^"]*\)".*/\1/' <<<"\$5")
SANDBOX="$SANDBOX" exec bash "$HOSTS" run "\$target" sh
PLUGIN
    cat >"$work/bin/curl" <<CURL
#!/usr/bin/env bash
[[ \$* != *Bearer* || \$* != *http://* ]] || { echo "curl: a token would be sent in plain text" >&2; exit 1; }
exec $(command -v curl) "\$@"
CURL
    # 'make ec2' has already built the package, so make is a no-op.
    cp /bin/true "$work/bin/make"
    chmod +x "$work/bin/"*
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=checkip.amazonaws.com \
        -addext subjectAltName=DNS:checkip.amazonaws.com -keyout "$work/cloud-key.pem" -out "$work/cloud.pem" 2>/dev/null
    export PATH=$work/bin:$PATH HOME=$work/home CURL_CA_BUNDLE=$work/cloud.pem
    use_region eu-central-1
    "$tools/bin/python" -B scripts/rehearsals/ec2/cloud.py $CALLER "$work" >"$work/cloud.log" 2>&1 &
    local cloud=$!
    aws --serve >"$work/cli.log" 2>&1 &
    until_true is_cloud_up
}

is_cloud_up() {
    kill -0 "$cloud" 2>/dev/null || fail "the mock of AWS did not start"
    answers http://$CALLER/moto-api/
}

# inside INSTANCE COMMAND...
inside() { bash "$HOSTS" run "$@"; }

# launch INSTANCE ADDRESS ZONE PUBLIC-ADDRESS PUBLIC-NAME GROUP: boots a host for an instance that the mock has created, and
# runs its user data.
declare -A launched=()
launch() {
    local id=$1 number=${#launched[@]} data=$work/hosts/$1/metadata tree=$work/hosts/$1/tree
    mkdir -p "$data"
    echo "$2" >"$data/local-ipv4"
    echo "$3" >"$data/placement-availability-zone"
    echo "$AWS_REGION" >"$data/placement-region"
    echo "$5" >"$data/public-hostname"
    if [ "$6" = jobnode-worker ]; then echo spot; else echo on-demand; fi >"$data/instance-life-cycle"
    echo "$id" >"$data/instance-id"

    ip netns add "$id"
    ip link add "host$number" type veth peer name eth0 netns "$id"
    ip link set "host$number" master hosts up
    ip -n "$id" addr add 169.254.169.254/32 dev lo
    ip -n "$id" addr add "$2/16" dev eth0
    ip -n "$id" link set lo up
    ip -n "$id" link set eth0 up
    # The public address is reachable only if the security group admits the caller.
    if [ -n "$(aws ec2 describe-security-groups --filters Name=description,Values='jobnode nodes' \
        "Name=ip-permission.cidr,Values=$CALLER/32,0.0.0.0/0" --query 'SecurityGroups[].GroupId' --output text)" ]; then
        ip -n "$id" addr add "$4/32" dev eth0
        ip route add "$4/32" dev hosts
        add_host_name "$5" "$4"
    fi
    ip netns exec "$id" python3 scripts/rehearsals/ec2/metadata.py "$data" &

    bash "$HOSTS" create "$id"
    # The first call collides with the SSM agent's update, as it can on Amazon Linux 2023.
    install /dev/stdin "$tree/usr/local/bin/dnf" <<'DNF'
#!/bin/sh
if mkdir /run/dnf-collided 2>/dev/null; then
    echo "RPM: error: can't create transaction lock on /var/lib/rpm/.rpm.lock (Resource temporarily unavailable)" >&2
    exit 1
fi
install -D /bin/true /opt/aws/amazon-cloudwatch-agent/bin/amazon-cloudwatch-agent-ctl
mkdir /opt/aws/amazon-cloudwatch-agent/etc
DNF
    mkdir -p "$tree/opt/aws/cli"
    mount --bind "$tools" "$tree/opt/aws/cli"
    sed "s:$tools:/opt/aws/cli:g" "$work/bin/aws" | install /dev/stdin "$tree/usr/local/bin/aws"
    # On Amazon Linux, Session Manager users have passwordless sudo.
    printf '#!/bin/sh\nexec bash -l\n' | install /dev/stdin "$tree/usr/local/bin/sudo"
    aws ec2 describe-instance-attribute --instance-id "$id" --attribute userData --output text --query UserData.Value |
        base64 -d >"$tree/root/user-data"
    bash "$HOSTS" boot "$id" || fail "$id did not boot"
    launched[$id]=yes
    inside "$id" systemd-run --quiet /usr/local/bin/aws --serve
    inside "$id" bash /root/user-data >>"$tree/var/log/cloud-init-output.log" 2>&1 &
}

# launch_new: boots a host for each instance that does not have one yet.
launch_new() {
    local instance
    while read -r -a instance; do
        [ -n "${launched[${instance[0]}]:-}" ] || launch "${instance[@]}"
    done < <(aws ec2 describe-instances --filters Name=instance-state-name,Values=pending,running --output text --query \
        "Reservations[].Instances[].[InstanceId,PrivateIpAddress,Placement.AvailabilityZone,PublicIpAddress,PublicDnsName,
        Tags[?Key=='Name']|[0].Value]")
}

# stop_terminated: powers off the host of each instance that has been terminated.
declare -A stopped=()
stop_terminated() {
    local id
    for id in $(aws ec2 describe-instances --filters Name=instance-state-name,Values=terminated --output text \
        --query 'Reservations[].Instances[].InstanceId'); do
        # The host may be gone before it replies.
        [[ -z ${launched[$id]:-} || -n ${stopped[$id]:-} ]] || inside "$id" systemctl poweroff || true
        stopped[$id]=yes
    done
}

# power_off INSTANCES: ends all their processes at once.
power_off() {
    local id
    for id in $1; do
        bash "$HOSTS" kill "$id"
        stopped[$id]=yes
    done
}

# route_balancer: simulates the load balancer by resolving its name to the oldest node. Sets $address.
route_balancer() {
    local name first others
    name=$(aws elbv2 describe-load-balancers --output text --query 'LoadBalancers[].DNSName')
    first=$(aws ec2 describe-instances --filters Name=instance-state-name,Values=running Name=tag:Name,Values=jobnode-core \
        --output text --query 'Reservations[0].Instances[0].PrivateIpAddress')
    # shellcheck disable=SC2034
    address=http://${name:-$first}:5000
    [ -n "$name" ] || return 0
    others=$(grep -vF "$name" /etc/hosts)
    printf '%s\n%s %s\n' "$others" "$first" "$name" >/etc/hosts
}

# invoke COMMAND-ID HOST COMMAND: runs a command as the host's SSM agent, and prints the invocation's detailed status.
invoke() {
    local missed='' text=''
    [ ! -e "$work/account/missed" ] || read -r missed text <"$work/account/missed"
    account "$1.$2" ''
    if [[ -n ${stopped[$2]:-} || ($2 = "$missed" && $3 = *"$text"*) ]]; then
        echo Undeliverable
    elif inside "$2" env "AWS_SSM_INSTANCE_ID=$2" sh -c "$3" </dev/null >"$work/account/$1.$2" 2>&1; then
        echo Success
    else
        echo Failed
    fi
}

# run_commands: runs each new command on all of its hosts at once. As in Systems Manager, a tag still selects terminated
# instances, and undeliverable invocations fail a command only if none has succeeded.
run_commands() {
    local id targets command host runs statuses
    while IFS=$'\t' read -r id targets command; do
        [ ! -e "$work/account/$id" ] || continue
        runs=()
        for host in "${!launched[@]}"; do
            [[ $targets = None || $targets = *"$host"* ]] || continue
            invoke "$id" "$host" "$command" >"$work/account/$id-$host" &
            runs+=($!)
        done
        for host in "${runs[@]}"; do wait "$host"; done
        statuses=$(cat "$work/account/$id"-*)
        if [[ $statuses = *Success* && $statuses != *Failed* ]]; then account "$id" Success; else account "$id" Failed; fi
    done < <(aws ssm list-commands --output text \
        --query "Commands[].[CommandId, Targets && 'None' || join(',', InstanceIds), Parameters.commands[0]]")
}

# with_hosts COMMAND...: runs a script while the hosts do what it asks of AWS, and returns its status.
with_hosts() {
    "$@" >"$work/deploy.log" 2>&1 &
    local script=$!
    while kill -0 $script 2>/dev/null; do
        stop_terminated
        launch_new
        route_balancer
        run_commands
        sleep 3
    done
    wait $script
}
