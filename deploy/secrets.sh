# Sourced by deploy.sh, connect.sh and teardown.sh. Manages the certificates and tokens, which nodes read from Parameter Store.
# shellcheck shell=bash disable=SC2154,SC2034

secret_names=(ca.pem node.pem node-key.pem join-token api-tokens)

anonymous='^[[:space:]]*\*'

read_secret() {
    run aws ssm get-parameter --name "$path/$1" --with-decryption --query Parameter.Value --output text
}

# write_secret NAME: stores the file $work/NAME. Parameter Store keeps the earlier versions.
write_secret() {
    run aws ssm put-parameter --overwrite --type SecureString --name "$path/$1" --value "file://$work/$1" >/dev/null
}

# prepare_secrets: creates the missing secrets, and repairs what an earlier attempt or cluster has left in $path.
prepare_secrets() {
    local found
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    found=$(run aws ssm get-parameters --names "${secret_names[@]/#/$path/}" --query 'Parameters[].Name' --output text)
    [ "$(wc -w <<<"$found")" -eq ${#secret_names[@]} ] || [ -z "$(deployed SsmPath)" ] ||
        fail "the cluster's secrets in $path are incomplete (found: ${found:-none}). Restore them from /etc/jobnode on a node."
    prepare_certificates
    if ! has_secret join-token; then
        openssl rand -hex 32 >"$work/join-token"
        write_secret join-token
    fi
    if ! has_secret api-tokens; then
        echo "$(openssl rand -hex 32) admin deploy" >"$work/api-tokens"
        is_public "$(parameter AllowedCidr)" || echo "* enqueue,pull" >>"$work/api-tokens"
        write_secret api-tokens
    elif is_public "$(parameter AllowedCidr)" && { [ -z "$(deployed SsmPath)" ] || ! is_public "$(deployed AllowedCidr)"; }; then
        require_tokens
    fi
}

has_secret() { [[ $found$'\t' = *"$path/$1"[[:space:]]* ]]; }

prepare_certificates() {
    local name text='' problem=''
    for name in ca.pem node.pem; do
        ! has_secret $name || text+=$(read_secret $name | { openssl x509 -noout -text 2>/dev/null || cat >/dev/null; })
    done
    if ! { has_secret ca.pem && has_secret node.pem && has_secret node-key.pem; }; then
        problem="are incomplete"
    elif [[ $text = *"Field Type:"* ]]; then
        problem="have explicit curve parameters (openssl needs -pkeyopt ec_param_enc:named_curve)"
    else
        return 0
    fi
    if has_secret ca.pem || has_secret node.pem || has_secret node-key.pem; then
        [[ $text = *"jobnode CA of "* ]] ||
            fail "your certificates in $path $problem, so no node can start. Replace ca.pem, node.pem and node-key.pem there," \
                "or delete them to get new ones."
        echo "Replacing the certificates of an earlier attempt: they $problem, so no node can start with them." >&2
    fi
    create_certificates
    # node.pem goes last, so that an interrupted run leaves a set that the next run replaces.
    for name in ca.pem node-key.pem node.pem; do write_secret $name; done
}

# Removes anonymous access before the security group admits strangers.
require_tokens() {
    local tokens
    tokens=$(read_secret api-tokens)
    grep -q "$anonymous" <<<"$tokens" || return 0
    grep -v "$anonymous" <<<"$tokens" >"$work/api-tokens" || echo "$(openssl rand -hex 32) admin deploy" >"$work/api-tokens"
    write_secret api-tokens
    echo "Every request now needs a token, because strangers can reach $(parameter AllowedCidr). To allow anonymous calls" \
        "anyway, add the line '* enqueue,pull' to the parameter $path/api-tokens again." >&2
}

# Uses only options that LibreSSL on macOS supports too. It writes explicit curve parameters unless told otherwise.
create_certificates() {
    cat >"$work/openssl.cnf" <<CONFIG
[req]
distinguished_name = name
[name]
[ca]
basicConstraints = critical, CA:true
keyUsage = critical, keyCertSign
subjectKeyIdentifier = hash
[node]
basicConstraints = critical, CA:false
keyUsage = critical, digitalSignature
extendedKeyUsage = serverAuth, clientAuth
subjectAltName = $(printf 'DNS:%s,' "*.elb.$AWS_REGION.amazonaws.com" "*.$AWS_REGION.compute.amazonaws.com" \
    "*.compute-1.amazonaws.com")DNS:node
CONFIG
    (
        cd "$work"
        umask 077
        new=(openssl req -config openssl.cnf -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -pkeyopt ec_param_enc:named_curve
            -nodes -sha256)
        "${new[@]}" -x509 -extensions ca -days 3650 -subj "/CN=jobnode CA of $stack $(openssl rand -hex 4)" \
            -keyout ca-key.pem -out ca.pem
        "${new[@]}" -subj /CN=node -keyout node-key.pem -out node.csr
        openssl x509 -req -in node.csr -CA ca.pem -CAkey ca-key.pem -set_serial "0x$(openssl rand -hex 15)" -sha256 \
            -days 3649 -extfile openssl.cnf -extensions node -out node.pem
    ) 2>"$work/log" || fail "openssl cannot create certificates: $(cat "$work/log")"
}
