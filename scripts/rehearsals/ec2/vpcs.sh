# Sourced by scripts/rehearsals/ec2.sh. The scenarios for a VPC of one's own.
# shellcheck shell=bash disable=SC2154

ec2() { aws ec2 "$@" --output text; }

# Sets $vpc, which has the hosts' address range, and $gateway, to which no route leads yet.
create_vpc() {
    vpc=$(ec2 create-vpc --cidr-block 172.31.0.0/16 --query Vpc.VpcId)
    gateway=$(ec2 create-internet-gateway --query InternetGateway.InternetGatewayId)
    ec2 attach-internet-gateway --vpc-id "$vpc" --internet-gateway-id "$gateway" >/dev/null
}

# create_subnets NUMBER [ROUTE-OPTION...]: prints three that give no public address, as is AWS's default. Without a default
# route, they have the VPC's main table.
create_subnets() {
    local zone table subnet ids='' number=$1
    if [ $# -gt 1 ]; then
        table=$(ec2 create-route-table --vpc-id "$vpc" --query RouteTable.RouteTableId)
        ec2 create-route --route-table-id "$table" --destination-cidr-block 0.0.0.0/0 "${@:2}" >/dev/null
    fi
    for zone in a b c; do
        subnet=$(ec2 create-subnet --vpc-id "$vpc" --cidr-block "172.31.$number.0/24" \
            --availability-zone "$AWS_REGION$zone" --query Subnet.SubnetId)
        [ $# = 1 ] || ec2 associate-route-table --route-table-id "$table" --subnet-id "$subnet" >/dev/null
        ids+=,$subnet number=$((number + 1))
    done
    echo "${ids#,}"
}

# A team's cluster, in its own VPC and in a bucket that holds other files, and what its operator does over time.
play_team() {
    local tokens id pid alarm topic metric='[Namespace, MetricName, Dimensions[0].Name, Dimensions[0].Value]'
    create_vpc
    export BUCKET=team-files
    aws s3 mb s3://$BUCKET >/dev/null
    aws s3 cp --quiet README.md s3://$BUCKET/package-lock.json
    deploy "SubnetIds=$(create_subnets 10 --gateway-id "$gateway")" AlarmEmail=team@example.com
    run_printed_lines 4
    step "in subnets that give no public address, and from a shared bucket, three nodes came up and answer"

    let_a_minute_pass
    [ "$(aws cloudwatch describe-alarms --query "MetricAlarms[].$metric" --output text | sort)" = \
        "$(aws cloudwatch list-metrics --namespace jobnode --query "Metrics[].$metric" --output text | sort -u)" ] ||
        fail "the alarms do not watch the metrics that the leader publishes"
    for alarm in jobnode-stopped jobnode-backup-overdue; do
        topic=$(aws cloudwatch describe-alarms --alarm-names $alarm --query 'MetricAlarms[].AlarmActions' --output text)
        [ "$(aws sns list-subscriptions-by-topic --query 'Subscriptions[].Endpoint' --output text --topic-arn "$topic")" = \
            team@example.com ] || fail "$alarm notifies nobody"
    done
    step "both alarms watch the leader's metrics, and notify the team"

    # shellcheck source=/dev/null
    . "$HOME/.aws/jobnode-eu-central-1/env"
    tokens=$(printf '%s\n' "* enqueue,pull" "$(openssl rand -hex 32) enqueue,pull,own ann" "$(openssl rand -hex 32) admin deploy")
    aws ssm put-parameter --overwrite --type SecureString --name /jobnode/jobnode/api-tokens --value "$tokens" >/dev/null
    for id in "${!launched[@]}"; do inside "$id" systemctl restart jobnode-secrets; done
    with_hosts deploy/deploy.sh WorkersMax=2 || fail "deploy.sh failed"
    says "Saved a backup as s3://$BUCKET/"
    # shellcheck source=/dev/null
    . "$HOME/.aws/jobnode-eu-central-1/env"
    jobnode backup "$work/jobs.backup"
    step "after a rotation put a client's token first, an update saves its backup, and the env file has the new admin token"

    id=$(running_instances | tail -n 1)
    pid=$(inside "$id" systemctl show --property MainPID --value jobnode)
    inside "$id" bash -lc 'jobnode drain'
    until_true has_restarted "$id" "$pid"
    pid=$(inside "$id" systemctl show --property MainPID --value jobnode)
    until_true voters_are_alive 3
    inside "$id" bash -lc 'jobnode drain --leave'
    until_true has_restarted "$id" "$pid"
    until_true voters_are_alive 3
    step "a node that is drained starts again and votes, even with --leave"

    terminate_last
    step "a terminated voter leaves, with the new token"

    deploy/teardown.sh --yes --secrets >"$work/deploy.log" 2>&1 || fail "teardown.sh failed"
    [ "$(list_versions | sed -E 's,.*/(backup|scheduled)[-/].*,\1,' | paste -sd' ')" = "backup scheduled package-lock.json" ] ||
        fail "the bucket should have only the update's backup, one hourly backup and the team's file: $(list_versions)"
    [ -z "$(aws cloudwatch describe-alarms --query 'MetricAlarms[].AlarmName' --output text)" ] ||
        fail "teardown.sh left the alarm behind"
    step "teardown.sh kept the team's file and the backups, and removed the alarms"
}

# has_restarted INSTANCE OLD-PID
has_restarted() {
    [[ $(inside "$1" systemctl show --property MainPID --value jobnode) != @(0|"$2") ]] &&
        inside "$1" curl -fs --max-time 5 -o /dev/null http://127.0.0.1:5000/readyz/voter
}
voters_are_alive() { [ "$(api status | grep -oE '"role":"(voter|leader)","alive":true' | wc -l)" = "$1" ]; }

# What deploy.sh makes of route tables and certificates, without hosts.
play_private() {
    # shellcheck disable=SC2034  # for succeeds and fails
    local checkout=$PWD public private isolated nat
    account hosts none
    account quota 32
    create_vpc
    public=$(create_subnets 10 --gateway-id "$gateway")
    nat=$(ec2 create-nat-gateway --subnet-id "${public%%,*}" --query NatGateway.NatGatewayId)
    private=$(create_subnets 20 --nat-gateway-id "$nat") isolated=$(create_subnets 30)

    fails deploy.sh "SubnetIds=$isolated"
    says "could not reach AWS"
    fails deploy.sh "SubnetIds=${public%,*},${private##*,}"
    says "mixes public subnets"
    step "deploy.sh refuses subnets without a way out, and a mix of public and private ones"

    account launch "Your request for accessing resources in this region is being validated."
    fails deploy.sh "SubnetIds=$private"
    says "A launch in jobnode-core failed: Your request"
    account launch ""
    step "it prints why EC2 refused a launch, although the rollback has deleted the group"

    succeeds deploy.sh "SubnetIds=$private" "CertificateArn=$(request_certificate old.example.com)"
    says "its address is private"
    [ "$(aws elbv2 describe-load-balancers --query 'LoadBalancers[].Scheme' --output text)" = internal ] ||
        fail "private subnets got a public load balancer"
    [ "$(deployed AllowedCidr)" = 172.31.0.0/16 ] || fail "nobody who can reach the cluster may call it"
    step "behind a NAT gateway, the load balancer is internal, and admits the VPC"

    fails deploy.sh Scheme=internet-facing
    says "Scheme cannot be changed"
    fails deploy.sh "SubnetIds=$public"
    says "cannot swap the subnets of a zone"
    BACKUP=no succeeds deploy.sh "CertificateArn=$(request_certificate new.example.com)"
    [ "$(deployed HostNames)" = new.example.com ] || fail "the cluster kept the name of its old certificate"
    step "it refuses updates that could only roll back, and a new certificate brings its name"
}

request_certificate() {
    aws acm request-certificate --domain-name "$1" --subject-alternative-names "$1" --query CertificateArn --output text
}
