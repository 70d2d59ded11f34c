#!/usr/bin/env bash
# Removes what deploy/deploy.sh created, and prints every operation. This deletes the queue and all results, so download a
# backup first. Usage: deploy/teardown.sh [--yes] [--secrets]     Environment: see deploy/lib/account.sh
# --secrets also deletes the certificates and tokens. They cost nothing, and the next cluster of this name reuses them.
set -euo pipefail

folder=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/lib/account.sh
. "$folder/lib/account.sh"
# shellcheck source=deploy/lib/parameters.sh
. "$folder/lib/parameters.sh"
# shellcheck source=deploy/lib/bucket.sh
. "$folder/lib/bucket.sh"
# shellcheck source=deploy/lib/secrets.sh
. "$folder/lib/secrets.sh"

sure='' with_secrets=''
for flag in "$@"; do
    case $flag in
        --yes) sure=yes ;;
        --secrets) with_secrets=yes ;;
        *) fail "unexpected argument: $flag. Usage: deploy/teardown.sh [--yes] [--secrets]" ;;
    esac
done

read_stack
default_path=/jobnode/$stack
if [ -n "$existing" ]; then
    path=$(deployed SsmPath)
    notice="This removes the stack $stack in $AWS_REGION, with its queue, all results and the backups in its own bucket"
else
    path=$default_path
    notice="There is no stack $stack in $AWS_REGION. This removes any log and backups that an earlier one has left there"
fi
if [ -z "$sure" ]; then
    echo "$notice${with_secrets:+, and its secrets}. Type its name to continue:"
    read -r answer || true
    [ "${answer:-}" = "$stack" ] || fail "nothing was removed."
fi

delete_stack
delete_log
is_clean=yes
clean_buckets || is_clean=''

delete_secrets=(aws ssm delete-parameters --names "${secret_names[@]/#/$path/}" "$path/ca-key.pem" --output text)
if [ -n "$with_secrets" ] && [ -n "$path" ]; then
    run "${delete_secrets[@]}"
    run rm -rf "$secrets"
elif [ -n "$existing" ] && [ -n "$path" ]; then
    if [ "$path" = "$default_path" ]; then
        remedy="$(command_for teardown.sh) --secrets"
    else
        # Only the stack knew this path, so another run of this script would not find it.
        remedy="${delete_secrets[*]} $aws_options && rm -rf $(printf %q "$secrets")"
    fi
    echo "Its certificates and tokens are still in $path and $secrets. To delete them: $remedy"
fi

# A missing stack is not an error, so that an interrupted teardown can be repeated.
if [ -n "$existing" ]; then
    echo "The stack $stack in $AWS_REGION has been removed."
else
    echo "Warning: there is no stack $stack in $AWS_REGION, so no cluster was removed. If yours is still running, set" \
        "AWS_PROFILE, AWS_REGION and STACK as you did to deploy it, and run this again." >&2
fi
[ -n "$is_clean" ] || fail "not all of its files in S3 were deleted, see above. Fix the cause, then run:" \
    "$(BUCKET=${BUCKET:-$(deployed Bucket | grep -vxF "$default_bucket" || true)} command_for teardown.sh)"
