# Sourced by deploy.sh. Preflight checks of permissions, quotas and instance availability, before anything is created.
# shellcheck shell=bash disable=SC2154

# The IAM actions that deploy.sh and the stack need, in order of use.
required_actions=(
    ssm:PutParameter s3:CreateBucket s3:PutObject cloudformation:CreateChangeSet cloudformation:ExecuteChangeSet
    ec2:CreateSecurityGroup ec2:AuthorizeSecurityGroupIngress ec2:CreateLaunchTemplate ec2:RunInstances ec2:CreateTags
    iam:CreateRole iam:PutRolePolicy iam:CreateInstanceProfile iam:AddRoleToInstanceProfile iam:PassRole
    logs:CreateLogGroup logs:PutRetentionPolicy elasticloadbalancing:CreateLoadBalancer elasticloadbalancing:CreateTargetGroup
    elasticloadbalancing:CreateListener autoscaling:CreateAutoScalingGroup autoscaling:PutLifecycleHook
)

check_permissions() {
    local who missing
    who=$(run aws sts get-caller-identity --query Arn --output text)
    if [[ $who = *:assumed-role/* ]]; then
        who=${who#*:assumed-role/}
        who=$(run aws iam get-role --role-name "${who%%/*}" --query Role.Arn --output text 2>/dev/null || true)
    fi
    # The root user has all permissions.
    [[ $who = arn:*:role/* || $who = arn:*:user/* ]] || return 0
    missing=$(run aws iam simulate-principal-policy --policy-source-arn "$who" --action-names "${required_actions[@]}" \
        --query "EvaluationResults[?EvalDecision!='allowed'].EvalActionName" --output text 2>/dev/null) || {
        echo "Note: your permissions could not be checked, because that needs iam:SimulatePrincipalPolicy." >&2
        return 0
    }
    [ -z "$missing" ] || fail "$who lacks these permissions: ${missing//$'\t'/, }. If it has them only for some resources," \
        "which this check cannot see, set CHECKS=no."
}

# choose_instances: sets CoreInstanceType and SubnetIds. Picks the type with the most iterations per dollar (docs/ec2.md) that
# three zones offer and that fits the vCPU quota, with room for one extra node during a rolling update.
choose_instances() {
    local nodes limit used types sizes offers where subnets in_zones type cpus
    nodes=$(parameter CoreNodes)
    nodes=${nodes:-3}
    types=(c8a c7a c7i)
    [ "$(parameter Processor)" != arm64 ] || types=(c8g c7g)
    types=("${types[@]/%/.large}" "${types[@]/%/.medium}")
    [ -z "$(parameter CoreInstanceType)" ] || types=("$(parameter CoreInstanceType)")

    limit=$(run aws service-quotas get-service-quota --service-code ec2 --quota-code L-1216C47A --query Quota.Value \
        --output text 2>/dev/null) || limit=1000000
    used=$(run aws ec2 describe-instances --filters Name=instance-state-name,Values=pending,running --output text \
        --query "Reservations[].Instances[?InstanceLifecycle!='spot'][].CpuOptions.[CoreCount, ThreadsPerCore]" |
        awk '{ sum += $1 * $2 } END { print sum + 0 }')
    sizes=$(run aws ec2 describe-instance-types --filters "Name=instance-type,Values=$(join "${types[@]}")" --output text \
        --query 'InstanceTypes[].[InstanceType, VCpuInfo.DefaultVCpus]')
    offers=$(run aws ec2 describe-instance-type-offerings --location-type availability-zone --output text \
        --filters "Name=instance-type,Values=$(join "${types[@]}")" --query 'InstanceTypeOfferings[].[InstanceType, Location]')
    where=("Name=subnet-id,Values=$(parameter SubnetIds)")
    [ -n "$(parameter SubnetIds)" ] || where=("Name=vpc-id,Values=$(parameter VpcId)" "Name=default-for-az,Values=true")
    subnets=$(run aws ec2 describe-subnets --filters "${where[@]}" --query 'Subnets[].[AvailabilityZone, SubnetId]' \
        --output text)

    cpus=''
    for type in "${types[@]}"; do
        in_zones=$(awk -v type="$type" 'NF == 2 && $1 == type { has[$2] = 1 } has[$1] && !seen[$1]++ { print $2 }' \
            <<<"$offers"$'\n'"$subnets")
        [ "$(wc -w <<<"$in_zones")" -ge 3 ] || continue
        cpus=$(awk -v type="$type" '$1 == type { print $2 }' <<<"$sizes")
        [ $(((nodes + 1) * cpus)) -le $((${limit%.*} - used)) ] || continue
        default CoreInstanceType "$type"
        default SubnetIds "$(head -n 3 <<<"$in_zones" | paste -sd, -)"
        return
    done
    [ -n "$cpus" ] || fail "a cluster needs subnets in three zones that offer ${types[*]}. Specify others: SubnetIds=...,...,..."
    fail "your quota is ${limit%.*} vCPUs, of which $used are in use. This cluster needs $(((nodes + 1) * cpus)). Request" \
        "an increase (free): aws service-quotas request-service-quota-increase --service-code ec2 --quota-code L-1216C47A" \
        "--desired-value 32"
}

join() { (IFS=, && echo "$*"); }
