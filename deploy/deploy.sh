#!/usr/bin/env bash
# Creates or updates a cluster on AWS, and prints every operation. Run 'make deb' first.
# Usage: deploy/deploy.sh [Name=Value...]
# Names are the parameters of deploy/cloudformation.yaml. On update, omitted parameters keep their values.
# Environment: PACKAGE (default: artifacts/jobnode-linux-x64.tar.gz), TOKEN (API token; default: the first in SsmPath),
# CHECKS=no (skip the preflight checks), and the variables of deploy/account.sh.
# See docs/ec2.md for the architecture and costs. deploy/teardown.sh removes everything.
set -euo pipefail

folder=$(cd "$(dirname "$0")" && pwd)
template=$folder/cloudformation.yaml
# shellcheck source=deploy/account.sh
. "$folder/account.sh"
# shellcheck source=deploy/checks.sh
. "$folder/checks.sh"
# shellcheck source=deploy/secrets.sh
. "$folder/secrets.sh"

names=$(sed -n '/^Parameters:/,/^Conditions:/s/^  \([A-Za-z0-9]*\):$/\1/p' "$template")
for parameter in "$@"; do
    [[ $parameter = *=* && $'\n'$names$'\n' = *$'\n'${parameter%%=*}$'\n'* ]] ||
        fail "'$parameter' is not a setting. Write Name=Value with one of these names: ${names//$'\n'/, }."
done

parameters=("$@")
if existing=$(run aws cloudformation describe-stacks --stack-name "$stack" --output text \
    --query "Stacks[0].[join('=', ['StackStatus', StackStatus]), Parameters[].join('=', [ParameterKey, ParameterValue])][]" \
    2>&1); then
    existing=${existing//$'\t'/$'\n'}
    [[ $existing != *StackStatus=ROLLBACK_* ]] ||
        fail "a previous attempt failed; see the events of stack $stack. Run deploy/teardown.sh, then try again."
    # A stack in review has no resources yet, so treat it as new.
    [[ $existing != *StackStatus=REVIEW_IN_PROGRESS* ]] || existing=
else
    [[ $existing = *"does not exist"* ]] || fail "$existing"
    existing=
fi

# list: the given parameters, then the stack's current ones. Bash 3.2 on macOS treats an empty array as unset.
list() { printf '%s\n' ${parameters[@]+"${parameters[@]}"} "$existing"; }
parameter() { list | awk -v name="$1=" 'index($0, name) == 1 && !found++ { print substr($0, length(name) + 1) }'; }
is_set() { [ "$(list | grep -c "^$1=")" -gt 0 ]; }

# default NAME VALUE: sets a parameter unless it already has a value.
default() { [ -n "$(parameter "$1")" ] || parameters+=("$1=$2"); }

# package_for ARCH: prints the package's path. 'make dist' moves packages to artifacts/dist.
artifacts=$(dirname "$folder")/artifacts
package_for() {
    local package=jobnode-linux-$1.tar.gz
    [ -r "$artifacts/$package" ] || [ ! -r "$artifacts/dist/$package" ] || package=dist/$package
    echo "$artifacts/$package"
}
# A build on Apple silicon produces only Arm packages.
[ -n "${PACKAGE:-}" ] || [ -r "$(package_for x64)" ] || [ ! -r "$(package_for arm64)" ] || default Processor arm64
package=${PACKAGE:-$(package_for x64)}
if [ "$(parameter Processor)" = arm64 ]; then
    package=${PACKAGE:-$(package_for arm64)}
    default ImageId /aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-arm64
fi
[ -r "$package" ] || fail "$package does not exist. Run 'make deb' ('make dist' for arm64), or set PACKAGE to another package."

if [ -z "$(parameter AllowedCidr)" ]; then
    own=$(run curl -4 -fsS --max-time 20 https://checkip.amazonaws.com || true)
    [[ $own =~ ^[0-9]+(\.[0-9]+){3}$ ]] ||
        fail "cannot determine your public IP. Specify who may call the API, for example AllowedCidr=203.0.113.0/24."
    default AllowedCidr "$own/32"
fi
if [ -z "$(parameter VpcId)" ]; then
    vpc=$(run aws ec2 describe-vpcs --filters Name=is-default,Values=true --query 'Vpcs[0].VpcId' --output text)
    [[ $vpc = vpc-* ]] || fail "this region has no default VPC: specify VpcId=... and SubnetIds=...,...,..."
    default VpcId "$vpc"
fi
if [ -z "$existing" ] && [ "${CHECKS:-}" != no ]; then
    check_permissions
    choose_instances
fi
[ "$(parameter Processor)" != arm64 ] || default CoreInstanceType c7g.large
if [ -z "$(parameter SubnetIds)" ]; then
    subnets=$(run aws ec2 describe-subnets --filters "Name=vpc-id,Values=$(parameter VpcId)" \
        Name=default-for-az,Values=true --query 'Subnets[:3].SubnetId' --output text)
    default SubnetIds "${subnets//$'\t'/,}"
fi
[[ $(parameter SubnetIds) = *,*,* ]] || fail "a cluster needs three subnets in three zones: specify SubnetIds=...,...,..."

certificate=$(parameter CertificateArn)
if [ -n "$certificate" ] && [ -z "$(parameter HostNames)" ]; then
    names=$(run aws acm describe-certificate --certificate-arn "$certificate" --output text \
        --query "Certificate.SubjectAlternativeNames[?!starts_with(@, '*')]")
    [ -n "$names" ] || fail "the certificate has only wildcard names. Specify a host name, such as HostNames=jobs.example.com."
    default HostNames "${names//$'\t'/,}"
fi

# An existing cluster without TLS and tokens stays that way unless SsmPath is given.
is_set SsmPath || default SsmPath "/jobnode/$stack"
path=$(parameter SsmPath)
was_open=''
case $'\n'$existing$'\n' in
    *$'\nSsmPath='"$path"$'\n'* | $'\n\n') ;;
    *$'\nSsmPath=\n'*)
        [ "$path" = "/jobnode/$stack" ] || fail "to get certificates and tokens, this cluster needs SsmPath=/jobnode/$stack."
        was_open=yes
        ;;
    *) fail "SsmPath cannot be changed: the existing nodes would reject the new ones. Omit it." ;;
esac
if [ -n "$path" ]; then
    prepare_secrets
else
    echo "Warning: this cluster has no tokens, so anyone in $(parameter AllowedCidr) can cancel jobs. To change that, run" \
        "deploy.sh SsmPath=/jobnode/$stack." >&2
fi

if ! run aws s3api head-bucket --bucket "$bucket" >/dev/null 2>&1; then
    run aws s3 mb "s3://$bucket"
fi

# Object names include the checksum, so that a changed file triggers a rolling replacement of the instances.
upload() {
    local sum
    sum=$(openssl dgst -sha256 -r "$2" | cut -d' ' -f1)
    run aws s3 cp --only-show-errors "$2" "s3://$bucket/$1-$sum"
    uploaded=$sum
}
upload package "$package"
parameters+=("Bucket=$bucket" "PackageSha256=$uploaded")
upload userdata "$folder/ec2-userdata.sh"
parameters+=("UserDataSha256=$uploaded")

update_stack() {
    run aws cloudformation deploy --stack-name "$stack" --template-file "$template" \
        --capabilities CAPABILITY_IAM --no-fail-on-empty-changeset --parameter-overrides "${parameters[@]}" "$@"
}
read_address() {
    run aws cloudformation describe-stacks --stack-name "$stack" --output text \
        --query "Stacks[0].Outputs[?OutputKey=='Address'].OutputValue"
}
if [ -n "$was_open" ]; then
    # The existing nodes would reject new nodes with TLS. Switch them all over at once first, which causes a brief outage.
    update_stack SsmPath=
    run aws ssm send-command --document-name AWS-RunShellScript --output text --query Command.CommandId \
        --targets "Key=tag:aws:autoscaling:groupName,Values=$stack-core,$stack-workers" --parameters \
        "commands=set -a; . /etc/jobnode/ec2.env; SSM_PATH=$path /usr/lib/jobnode/ec2 secure"
    address=$(read_address)
    for ((second = 0; ; second += 5)); do
        if [ "$(curl -sk --max-time 5 -o /dev/null -w '%{http_code}' "$address/backup")" = 401 ]; then break; fi
        [ $second -lt 300 ] || fail "the nodes did not get their certificates. See AWS Systems Manager, Run Command."
        sleep 5
    done
fi
update_stack
address=$(read_address)

# The certificate does not cover the load balancer's name, and the custom name may not be in DNS yet.
options=(-sS)
if [ -n "$certificate" ]; then
    balancer=${address#https://}
    name=$(parameter HostNames)
    name=${name%%,*}
    address=https://$name
    options+=(--connect-to "$name:443:$balancer:443")
fi

# wait_for ADDRESS
wait_for() {
    echo "waiting for a node to become ready at $1"
    for ((second = 0; ; second += 5)); do
        if curl "${options[@]}" -f --max-time 5 -o /dev/null "$1/readyz" 2>/dev/null; then break; fi
        [ $second -lt 900 ] || fail "no node is reachable. Only $(parameter AllowedCidr) may call the API: is that your IP?" \
            "To see the nodes' log: aws logs tail /jobnode/$stack"
        sleep 5
    done
}
wait_for "$address"
nodes=$(run aws ec2 describe-instances --output text --filters "Name=tag:aws:autoscaling:groupName,Values=$stack-core" \
    Name=instance-state-name,Values=running \
    --query 'Reservations[].Instances[].[InstanceId, PublicIpAddress || PrivateIpAddress, PublicIpAddress]')
while read -r _ host public; do
    if [ -z "$certificate" ] && [ "$public" != None ]; then wait_for "http://$host:5000"; fi
done <<<"$nodes"

token=
if [ -n "$path" ] && [ -z "$everybody" ]; then
    options+=(-H "Authorization: Bearer $TOKEN")
    # shellcheck disable=SC2016  # expanded by the user's shell
    token=' -H "Authorization: Bearer $TOKEN"'
fi

echo "sending a test job"
hash() { openssl dgst -sha512 -binary; }
wanted=$(printf deployed | hash | hash | hash | od -An -v -tx1 | tr -d ' \n')
job=$(curl "${options[@]}" -X PUT --data-binary deployed "$address/enqueue?iterations=3&batch=deploy")
[[ $job =~ \"id\":\"([^\"]+) ]] || fail "the cluster does not accept jobs: $job"
answer=$(curl "${options[@]}" "$address/jobs/${BASH_REMATCH[1]}?wait=60s")
[[ $answer = *$wanted* ]] || fail "the cluster returned a wrong result: $answer"
curl "${options[@]}" -o /dev/null -X POST "$address/pullCompleted?top=1&batch=deploy"

# Write an environment file for managing the cluster with the jobnode CLI from this machine.
if [ -n "$path" ]; then
    manager=$address
    # User-supplied certificates may not cover the load balancer's name.
    if [ -z "$certificate" ] &&
        curl -fs --max-time 5 -o /dev/null --cacert "$secrets/ca.pem" "https://${address#http://}/readyz"; then
        manager=https://${address#http://}
    fi
    (
        umask 077
        echo "export JOBNODE_NODE=$manager JOBNODE_TOKEN=$TOKEN TOKEN=$TOKEN"
        [ "$manager" = "$address" ] || echo "export JOBNODE_CA=$secrets/ca.pem"
        [ ! -x "$artifacts/jobnode" ] || echo "export PATH=\"\$PATH:$artifacts\""
    ) >"$secrets/env"
fi

[ -z "$certificate" ] || printf '\nIn the DNS, make %s an alias (CNAME) of %s.\n' "$name" "$balancer"
printf '\nThe cluster is ready, and has computed a job. Try it:\n'
[ -z "$token" ] || echo "    . $secrets/env"
echo "    head -c 100000 /dev/urandom >dummy"
lines() {
    printf '\n%s\n' "$1"
    echo "    curl \"$2/enqueue?iterations=3\" -F \"data=@dummy\" -X PUT$token"
    echo "    curl -X POST \"$2/pullCompleted?top=10\"$token"
}
while read -r id host _; do
    [ -n "$certificate" ] || lines "Node $id:" "http://$host:5000"
done <<<"$nodes"
lines "Any node, through the balancer:" "$address"
[ -z "$path" ] || printf '\nManage the cluster:\n    . %s\n    jobnode status\n' "$secrets/env"
printf '\nGet a shell on a node:\n    aws ssm start-session --region %s --target %s\n' "$AWS_REGION" "${nodes%%[[:space:]]*}"
