#!/usr/bin/env bash
# Removes what deploy/deploy.sh created, and prints every operation. This deletes the queue and all results, so download a
# backup first. Usage: deploy/teardown.sh [--yes] [--secrets]     Environment: see deploy/account.sh
# --secrets also deletes the certificates and tokens. They cost nothing, and the next cluster of this name reuses them.
set -euo pipefail

folder=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/account.sh
. "$folder/account.sh"
# shellcheck source=deploy/secrets.sh
. "$folder/secrets.sh"

sure='' with_secrets=''
for flag in "$@"; do
    case $flag in
        --yes) sure=yes ;;
        --secrets) with_secrets=yes ;;
        *) fail "unexpected argument: $flag. Usage: deploy/teardown.sh [--yes] [--secrets]" ;;
    esac
done
if [ -z "$sure" ]; then
    echo "This removes the stack $stack in $AWS_REGION, with its queue, all results and the backups in its own" \
        "bucket${with_secrets:+, and its secrets}. Type its name to continue:"
    read -r answer || true
    [ "${answer:-}" = "$stack" ] || fail "nothing was removed."
fi

path=$(run aws cloudformation describe-stacks --stack-name "$stack" --output text \
    --query "Stacks[0].Parameters[?ParameterKey=='SsmPath'].ParameterValue" 2>/dev/null) || path=/jobnode/$stack
delete_stack
delete_log
if [ -n "${BUCKET:-}" ]; then
    # A user-supplied bucket may contain other files.
    run aws s3 rm --recursive "s3://$bucket" --exclude '*' --include 'package-*' --include 'userdata-*'
elif run aws s3api head-bucket --bucket "$bucket" >/dev/null 2>&1; then
    run aws s3 rb --force "s3://$bucket"
fi
if [ -n "$with_secrets" ] && [ -n "$path" ]; then
    run aws ssm delete-parameters --names "${secret_names[@]/#/$path/}" "$path/ca-key.pem" --output text
    run rm -rf "$secrets"
elif [ -n "$path" ]; then
    echo "Its certificates and tokens are still in $path and $secrets. To delete them: deploy/teardown.sh --secrets"
fi
echo "The stack $stack has been removed."
