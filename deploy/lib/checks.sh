# Sourced by deploy.sh. Checks the settings and the caller's permissions before anything is changed.
# shellcheck shell=bash disable=SC2154

# declared NAME KEY: prints a property of a parameter in the template, without quotes.
declared() { sed -n "/^  $1:\$/,/^  [A-Za-z]/s/^    $2: //p" "$template" | tr -d "\"'"; }

# effective NAME: its value after this run, or else the template's default.
effective() { if is_set "$1"; then parameter "$1"; else declared "$1" Default; fi; }

check_settings() {
    local name
    [[ $(given AllowedCidr) =~ ^([0-9]+(\.[0-9]+){3}/[0-9]+)?$ ]] || fail "AllowedCidr must be a range, such as 203.0.113.0/24."
    [[ $(given BackupInterval) =~ ^($(declared BackupInterval AllowedPattern))?$ ]] ||
        fail "BackupInterval must be off, or a number of minutes, hours or days, such as 30m, 6h or 1d."
    for name in $(overrides | cut -d= -f1); do
        # An empty range asks for the default.
        [ "$name=$(given "$name")" != AllowedCidr= ] || continue
        check_constraints "$name" "$(given "$name")"
        [ "$name" != DrainTarget ] || is_duration "$(given DrainTarget)" ||
            fail "DrainTarget=$(given DrainTarget) is not a time that the nodes accept. Write it like 90s, 10m, 1h30m or 2d."
    done
    for name in $(given HostNames | tr , ' '); do
        is_host "$name" || fail "HostNames has $name, which is neither a host name nor an IP address."
    done
    [ "$(effective WorkersMin)" -le "$(effective WorkersMax)" ] ||
        fail "WorkersMin=$(effective WorkersMin) is more than WorkersMax=$(effective WorkersMax)."
    has_balancer || [ -z "$(parameter CertificateArn)" ] || fail "CertificateArn does not work with LoadBalancer=no."
    has_alarm || [ -z "$(parameter AlarmEmail)" ] || fail "AlarmEmail does not work with Alarm=no. Set AlarmEmail= as well."
    [ -z "$existing" ] || check_fixed_settings
}

has_alarm() { [ "$(parameter Alarm)" != no ]; }

adds_alarm() {
    has_alarm || return 1
    [ "$(deployed Alarm)" != yes ] || { has_schedule && ! had_schedule; }
}

# The settings that docs/ec2-reference.md calls fixed. An update that changed one could only roll back, while it is replacing
# nodes.
check_fixed_settings() {
    ! changes VpcId ||
        fail "VpcId cannot be changed: the new nodes could not reach the existing ones. Deploy another STACK there."
    if changes Scheme && had_balancer && has_balancer; then
        fail "Scheme cannot be changed in one update: AWS does not let two load balancers share the nodes' target group." \
            "$(without_balancer)"
    fi
    changes SsmPath || return 0
    [ -z "$(deployed SsmPath)" ] || fail "SsmPath cannot be changed: the existing nodes would reject the new ones. Omit it."
    [ "$(parameter SsmPath)" = "/jobnode/$stack" ] ||
        fail "to get certificates and tokens, this cluster needs SsmPath=/jobnode/$stack."
}

# Prints the way to make a change that needs a new load balancer.
without_balancer() {
    local arn
    arn=$(parameter CertificateArn)
    echo "Remove the load balancer first, and then run this again with LoadBalancer=yes${arn:+ CertificateArn=$arn}." \
        "Each step replaces the nodes, and the cluster gets a new address:" \
        "PACKAGE=deployed $(command_for deploy.sh) LoadBalancer=no${arn:+ CertificateArn=}"
}

# check_constraints NAME VALUE: CloudFormation checks these too, but only after deploy.sh has made other changes.
check_constraints() {
    local values pattern min max
    values=$(declared "$1" AllowedValues | tr -d '[]') pattern="^($(declared "$1" AllowedPattern))\$"
    min=$(declared "$1" MinValue) max=$(declared "$1" MaxValue)
    [[ -z $values || ", $values, " = *", $2, "* ]] || fail "$1 must be one of: $values."
    [[ $pattern = '^()$' || $2 =~ $pattern ]] || fail "$1=$2 does not match $pattern. See $template."
    [[ -z $min || ($2 =~ ^(0|[1-9][0-9]{0,8})$ && $2 -ge $min && $2 -le ${max:-$2}) ]] ||
        fail "$1 must be a whole number from $min${max:+ to $max}."
}

# The node's own rules (InputParser and HostPort), because its binary does not run on every machine that deploys. Ec2Tests
# compares the two. 10M could be months, and 1.000s a thousand seconds. The user data cannot pass on spaces.
is_duration() {
    TEXT=$1 awk 'BEGIN {
        count = split("ms .001 msec .001 millisecond .001 s 1 sec 1 second 1 m 60 min 60 minute 60 h 3600 hr 3600 hour 3600 " \
            "d 86400 day 86400 w 604800 week 604800 y 31536000 yr 31536000 year 31536000", table)
        for (i = 1; i < count; i += 2) units[table[i]] = units[table[i] "s"] = table[i + 1]
        units["ms"] = .001
        rest = ENVIRON["TEXT"] ~ /[0-9]$/ && ENVIRON["TEXT"] !~ /[A-DF-Za-df-z]/ ? ENVIRON["TEXT"] "s" : ENVIRON["TEXT"]
        do {
            if (!match(rest, /^[0-9]*\.?[0-9]+([eE][0-9]+)?/)) exit 1
            number = substr(rest, 1, RLENGTH)
            rest = substr(rest, RLENGTH + 1)
            unit = match(rest, /^[A-Za-z]+/) ? substr(rest, 1, RLENGTH) : ""
            rest = substr(rest, length(unit) + 1)
            if (unit == "M" || !(tolower(unit) in units)) exit 1
            if (number ~ /^[0-9][0-9]?[0-9]?\.[0-9][0-9][0-9]$/ && number !~ /^0\./) exit 1
            seconds += number * units[tolower(unit)]
        } while (rest != "")
        exit seconds > 36500 * 86400
    }'
}
is_host() { [[ ${#1} -le 253 && ! $1 =~ ^[1-9][0-9]*$|^([0-9]+\.)*0[0-9][0-9.]*$ ]]; }

# The IAM actions that deploy.sh and the stack need, in order of use.
required_actions=(
    ssm:GetParameters ssm:GetParameter ssm:PutParameter s3:CreateBucket s3:PutObject cloudformation:CreateChangeSet
    cloudformation:ExecuteChangeSet ec2:CreateSecurityGroup ec2:AuthorizeSecurityGroupIngress ec2:CreateLaunchTemplate
    ec2:RunInstances ec2:CreateTags iam:CreateRole iam:PutRolePolicy iam:CreateInstanceProfile iam:AddRoleToInstanceProfile
    iam:PassRole logs:CreateLogGroup logs:PutRetentionPolicy autoscaling:CreateAutoScalingGroup autoscaling:PutLifecycleHook
)
balancer_actions=(
    elasticloadbalancing:CreateLoadBalancer elasticloadbalancing:CreateTargetGroup elasticloadbalancing:CreateListener
    ec2:DescribeAccountAttributes ec2:DescribeInternetGateways
)

# Checks the permissions for the resources that this run adds.
check_permissions() {
    local who denials roles role service missing unsure actions=() linked=''
    [ -n "$existing" ] || actions=("${required_actions[@]}") linked=AutoScaling
    ! adds_balancer || actions+=("${balancer_actions[@]}") linked+=" ElasticLoadBalancing"
    ! adds_alarm || actions+=(cloudwatch:PutMetricAlarm cloudwatch:DescribeAlarms)
    ! changes AlarmEmail || [ -z "$(parameter AlarmEmail)" ] || actions+=(sns:CreateTopic sns:GetTopicAttributes sns:Subscribe)
    [ ${#actions[@]} -gt 0 ] || return 0
    who=$(run aws sts get-caller-identity --query Arn --output text)
    if [[ $who = *:assumed-role/* ]]; then
        who=${who#*:assumed-role/}
        who=$(run aws iam get-role --role-name "${who%%/*}" --query Role.Arn --output text 2>/dev/null || true)
    fi
    # The root user has all permissions.
    [[ $who = arn:*:role/* || $who = arn:*:user/* ]] || return 0
    denials=$(simulate '' --action-names "${actions[@]}") || {
        echo "Note: your permissions could not be checked, because that needs iam:SimulatePrincipalPolicy." >&2
        return 0
    }
    # An account's first Auto Scaling group and first load balancer each create a service-linked role, as the caller.
    if roles=$(run aws iam list-roles --path-prefix /aws-service-role/ --query 'Roles[].RoleName' --output text 2>/dev/null); then
        for role in $linked; do
            ! grep -qw "AWSServiceRoleFor$role" <<<"$roles" || continue
            service=$(tr '[:upper:]' '[:lower:]' <<<"$role").amazonaws.com
            denials+=$'\n'$(simulate "$service" --action-names iam:CreateServiceLinkedRole \
                --resource-arns "${who%:*}:role/aws-service-role/$service/AWSServiceRoleFor$role" || true)
        done
    fi
    # The simulator cannot evaluate an organization's policies that have conditions, and reports them as denials.
    missing=$(awk 'NF && $2 != "False" && $3 == 0 && !seen[$1]++ { printf "%s%s", n++ ? ", " : "", $1 }' <<<"$denials")
    unsure=$(awk 'NF && ($2 == "False" || $3 > 0) { n++ } END { print n + 0 }' <<<"$denials")
    [[ $missing != *cloudwatch:* ]] || missing+=" (Alarm=no needs none for CloudWatch)"
    [ -z "$missing" ] || fail "$who lacks these permissions: $missing. If it has them only for some resources," \
        "which this check cannot see, set CHECKS=no."
    [ "$unsure" = 0 ] ||
        echo "Note: $unsure permissions could not be checked, because they depend on conditions or on your organization." >&2
}

# simulate LINKED-SERVICE OPTION...: prints each denied action, whether the organization allows it, and how many condition keys
# the simulator lacked.
simulate() {
    local context=("ContextKeyName=aws:RequestedRegion,ContextKeyValues=$AWS_REGION,ContextKeyType=string")
    [ -z "$1" ] || context+=("ContextKeyName=iam:AWSServiceName,ContextKeyValues=$1,ContextKeyType=string")
    shift
    local fields="EvalActionName, OrganizationsDecisionDetail.AllowedByOrganizations,"
    fields+=" length([MissingContextValues, ResourceSpecificResults[].MissingContextValues][][])"
    run aws iam simulate-principal-policy --policy-source-arn "$who" --context-entries "${context[@]}" "$@" --output text \
        --query "EvaluationResults[?EvalDecision!='allowed'].[$fields]" 2>/dev/null
}
