#!/usr/bin/env bash
# Renews the certificate of a cluster's nodes, also after it has expired, and prints every operation. No node restarts.
# Usage: deploy/renew.sh     Environment: see deploy/lib/account.sh
set -euo pipefail

folder=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=deploy/lib/account.sh
. "$folder/lib/account.sh"
# shellcheck source=deploy/lib/parameters.sh
. "$folder/lib/parameters.sh"
# shellcheck source=deploy/lib/secrets.sh
. "$folder/lib/secrets.sh"
# shellcheck source=deploy/lib/nodes.sh
. "$folder/lib/nodes.sh"

# Whether the newest CA outlives a new certificate, and its key was kept.
can_sign() {
    local stored
    stored=$(run aws ssm get-parameters --names "$path/ca-key.pem" --with-decryption --query 'Parameters[].Value' \
        --output text) || exit
    echo "$stored" >"$work/ca-key.pem"
    lasts ca.pem $node_days &&
        [ "$(openssl pkey -pubout -in "$work/ca-key.pem" 2>/dev/null)" = "$(openssl x509 -noout -pubkey -in "$work/ca.pem")" ]
}

[ $# = 0 ] || fail "unexpected argument: $1. Usage: deploy/renew.sh"
read_stack
[ -n "$existing" ] || fail "there is no stack $stack in $AWS_REGION. Check STACK and AWS_REGION."
path=$(parameter SsmPath)
[ -n "$path" ] || fail "this cluster has no certificates. To add them, run: $(command_for deploy.sh) SsmPath=/jobnode/$stack"
create_work_directory
for name in ca.pem node.pem node-key.pem; do read_secret $name >"$work/$name"; done
[[ $(openssl x509 -noout -issuer -in "$work/node.pem") = *"jobnode CA of "* ]] ||
    fail "deploy.sh did not issue $path/node.pem. Store a renewed one there, which the nodes load within 15 minutes."

if ! can_sign; then
    trusted=$(<"$work/ca.pem")
    create_ca
    echo "$trusted" >>"$work/ca.pem"
    write_secret ca-key.pem
    write_secret ca.pem
    (umask 077 && mkdir -p "$secrets")
    cp "$work/ca.pem" "$secrets/ca.pem"
    fail "the certificate is not renewed yet, because it needs a new CA. $secrets/ca.pem now has both. Give it to every client" \
        "that uses HTTPS, then run this again."
fi

# Every node must trust the CA before any presents a certificate from it.
push_secrets
# The key stays, so that no node can ever fetch a certificate and a key that do not match.
sign_node_certificate
write_secret node.pem
push_secrets
echo "The nodes have a new certificate, which expires on $(openssl x509 -noout -enddate -in "$work/node.pem" | cut -d= -f2)."
