# Sourced by deploy.sh. Checks the caller's permissions before anything is created.
# shellcheck shell=bash disable=SC2154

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

check_permissions() {
    local who denials roles role service missing unsure actions=("${required_actions[@]}") linked=(AutoScaling)
    who=$(run aws sts get-caller-identity --query Arn --output text)
    if [[ $who = *:assumed-role/* ]]; then
        who=${who#*:assumed-role/}
        who=$(run aws iam get-role --role-name "${who%%/*}" --query Role.Arn --output text 2>/dev/null || true)
    fi
    # The root user has all permissions.
    [[ $who = arn:*:role/* || $who = arn:*:user/* ]] || return 0
    if has_balancer; then
        actions+=("${balancer_actions[@]}")
        linked+=(ElasticLoadBalancing)
    fi
    denials=$(simulate '' --action-names "${actions[@]}") || {
        echo "Note: your permissions could not be checked, because that needs iam:SimulatePrincipalPolicy." >&2
        return 0
    }
    # An account's first Auto Scaling group and first load balancer each create a service-linked role, as the caller.
    if roles=$(run aws iam list-roles --path-prefix /aws-service-role/ --query 'Roles[].RoleName' --output text 2>/dev/null); then
        for role in "${linked[@]}"; do
            ! grep -qw "AWSServiceRoleFor$role" <<<"$roles" || continue
            service=$(tr '[:upper:]' '[:lower:]' <<<"$role").amazonaws.com
            denials+=$'\n'$(simulate "$service" --action-names iam:CreateServiceLinkedRole \
                --resource-arns "${who%:*}:role/aws-service-role/$service/AWSServiceRoleFor$role" || true)
        done
    fi
    # The simulator cannot evaluate an organization's policies that have conditions, and reports them as denials.
    missing=$(awk 'NF && $2 != "False" && $3 == 0 && !seen[$1]++ { printf "%s%s", n++ ? ", " : "", $1 }' <<<"$denials")
    unsure=$(awk 'NF && ($2 == "False" || $3 > 0) { n++ } END { print n + 0 }' <<<"$denials")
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
