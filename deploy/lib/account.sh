# Sourced by several scripts. Resolves the stack name, region, bucket, and local secrets directory.
# Environment: STACK (default jobnode), BUCKET, and the variables of the AWS CLI, such as AWS_PROFILE and AWS_REGION.
# shellcheck shell=bash disable=SC2034

fail() {
    echo "$(basename "$0" .sh): $*" >&2
    exit 1
}

# run COMMAND...: echoes the command, then runs it. The echo goes to fd 3, because callers may capture stdout.
exec 3>&1
run() {
    printf '+%s\n' "$(printf ' %q' "$@")" >&3
    "$@"
}

command -v aws >/dev/null || fail "install the AWS CLI first, or use AWS CloudShell, which has it."
stack=${STACK:-jobnode}
[[ $stack =~ ^[A-Za-z][A-Za-z0-9-]*$ ]] ||
    fail "STACK=$stack is not a valid stack name: use letters, digits and '-', and begin with a letter."
AWS_REGION=${AWS_REGION:-${AWS_DEFAULT_REGION:-$(aws configure get region || true)}}
# Version 2 of the AWS CLI would wait in a pager.
export AWS_REGION AWS_DEFAULT_REGION=$AWS_REGION AWS_PAGER=
[ -n "$AWS_REGION" ] || fail "set the region, for example AWS_REGION=eu-central-1."
account=$(run aws sts get-caller-identity --query Account --output text) ||
    fail "no valid AWS credentials. Run 'aws configure', or 'aws sso login'."
# Bucket names must be lowercase.
default_bucket=$(tr '[:upper:]' '[:lower:]' <<<"$stack")-artifacts-$account-$AWS_REGION
bucket=${BUCKET:-$default_bucket}
[ ${#bucket} -le 63 ] || fail "$bucket is too long for a bucket name: use a shorter STACK, or set BUCKET."
secrets=$(dirname "${AWS_CONFIG_FILE:-$HOME/.aws/config}")/$stack-$AWS_REGION

# command_for SCRIPT: prints the command that runs a script on this cluster. The caller's shell may lack the variables that
# selected it, and without them the script would act on another cluster.
command_for() {
    local name
    for name in AWS_PROFILE AWS_REGION STACK BUCKET; do
        [ -z "${!name:-}" ] || printf '%s=%q ' "$name" "${!name}"
    done
    echo "deploy/$1"
}

# A printed command of the AWS CLI needs these options, for the same reason.
aws_options="--region $AWS_REGION${AWS_PROFILE:+ --profile $(printf %q "$AWS_PROFILE")}"

# The stack retains its log group, so that the log survives a rollback.
delete_log() {
    local output
    output=$(run aws logs delete-log-group --log-group-name "/jobnode/$stack" 2>&1) || [[ $output = *ResourceNotFound* ]] ||
        echo "Warning: the log group /jobnode/$stack could not be deleted: $output" >&2
}

delete_stack() {
    run aws cloudformation delete-stack --stack-name "$stack"
    run aws cloudformation wait stack-delete-complete --stack-name "$stack"
}
