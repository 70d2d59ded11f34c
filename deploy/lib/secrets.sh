# Sourced by several scripts. Manages the certificates and tokens, which nodes read from Parameter Store.
# shellcheck shell=bash disable=SC2154,SC2034

# What the nodes need. Beside them is ca-key.pem, which only renew.sh reads.
secret_names=(ca.pem node.pem node-key.pem join-token api-tokens)

# Apple's systems reject a server certificate that is valid for more than 825 days, counting both ends.
node_days=824

anonymous='^[[:space:]]*\*'
# For grep -Ei: a line of api-tokens whose scopes include admin. deploy/instance/ec2.sh has a copy, for the instances.
admin_line='^[^[:alnum:]#*]*[[:alnum:]._~+/=-]{16,}[^[:space:]]?[[:space:]]+'
admin_line+='([a-z]+[[:space:]]*[,;][[:space:]]*)*admin([^[:alnum:]]|$)'

read_secret() {
    run aws ssm get-parameter --name "$path/$1" --with-decryption --query Parameter.Value --output text
}

# write_secret NAME: stores the file $work/NAME. Parameter Store keeps the earlier versions.
write_secret() {
    run aws ssm put-parameter --overwrite --type SecureString --name "$path/$1" --value "file://$work/$1" >/dev/null
}

create_work_directory() {
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
}

# prepare_secrets: creates the missing secrets, and repairs what an earlier attempt or cluster has left in $path.
prepare_secrets() {
    local found tokens
    create_work_directory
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
        ends_anonymous_access || echo "* enqueue,pull,own" >>"$work/api-tokens"
        write_secret api-tokens
    elif ends_anonymous_access; then
        require_tokens
    fi
    [ "${REQUIRE_TOKEN:-}" = no ] || return 0
    tokens=$(read_secret api-tokens)
    grep -q "$anonymous" <<<"$tokens" || echo "Warning: REQUIRE_TOKEN=no changes nothing, so every request still needs a token." \
        "To allow anonymous calls, add the line '* enqueue,pull,own' to the parameter $path/api-tokens." >&2
}

# Whether the user asks for that, or this run admits strangers. On a cluster that is already public, the user's choice stays.
ends_anonymous_access() {
    [ "${REQUIRE_TOKEN:-}" != yes ] || return 0
    is_public "$(parameter AllowedCidr)" && { [ -z "$(deployed SsmPath)" ] || ! is_public "$(deployed AllowedCidr)"; }
}

has_secret() { [[ $found$'\t' = *"$path/$1"[[:space:]]* ]]; }

prepare_certificates() {
    local name text='' problem=''
    for name in ca.pem node.pem; do
        has_secret $name || continue
        read_secret $name >"$work/$name"
        text+=$(openssl x509 -noout -text -in "$work/$name" 2>/dev/null || true)
    done
    if ! { has_secret ca.pem && has_secret node.pem && has_secret node-key.pem; }; then
        problem="are incomplete"
    elif [[ $text = *"Field Type:"* ]]; then
        problem="have explicit curve parameters (openssl needs -pkeyopt ec_param_enc:named_curve)"
    elif [[ $text != *"jobnode CA of "* ]] || ! needs_renewal; then
        return 0
    elif [ -z "$(deployed SsmPath)" ] && ! lasts node.pem 0; then
        problem="have expired"
    else
        echo "Warning: the nodes' certificate expires within a month, or some clients reject it. Run: $(command_for renew.sh)" >&2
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
    for name in ca-key.pem ca.pem node-key.pem node.pem; do write_secret $name; done
}

# lasts NAME DAYS: whether the first certificate in $work/NAME is still valid after that time.
lasts() { openssl x509 -noout -checkend $(($2 * 86400)) -in "$work/$1" >/dev/null; }

needs_renewal() {
    ! lasts node.pem 30 || lasts node.pem $((node_days + 1)) ||
        [[ $(openssl x509 -noout -text -in "$work/node.pem") != *"Authority Key Identifier"* ]]
}

require_tokens() {
    local tokens reason='you set REQUIRE_TOKEN=yes'
    [ "${REQUIRE_TOKEN:-}" = yes ] || reason="strangers can reach $(parameter AllowedCidr)"
    tokens=$(read_secret api-tokens)
    grep -q "$anonymous" <<<"$tokens" || return 0
    grep -v "$anonymous" <<<"$tokens" >"$work/api-tokens" || echo "$(openssl rand -hex 32) admin deploy" >"$work/api-tokens"
    write_secret api-tokens
    echo "Every request now needs a token, because $reason. To allow anonymous calls" \
        "anyway, add the line '* enqueue,pull,own' to the parameter $path/api-tokens again." >&2
}

create_certificates() {
    create_ca
    create_key node-key.pem
    sign_node_certificate
}

create_ca() {
    create_key ca-key.pem
    run_openssl req -config openssl.cnf -new -x509 -extensions ca -sha256 -days 3650 -key ca-key.pem -out ca.pem \
        -subj "/CN=jobnode CA of $stack $(openssl rand -hex 4)"
}

create_key() {
    run_openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:prime256v1 -pkeyopt ec_param_enc:named_curve -out "$1"
}

# Writes node.pem for node-key.pem, signed by the first certificate in ca.pem.
sign_node_certificate() {
    run_openssl req -config openssl.cnf -new -sha256 -subj /CN=node -key node-key.pem -out node.csr
    run_openssl x509 -req -in node.csr -CA ca.pem -CAkey ca-key.pem -set_serial "0x$(openssl rand -hex 15)" -sha256 \
        -days $node_days -extfile openssl.cnf -extensions node -out node.pem
}

# run_openssl ARGUMENT...: runs in $work. Use only options that LibreSSL on macOS supports too. Unless told otherwise, it writes
# explicit curve parameters, which the nodes reject, and no key identifiers, which Python requires from 3.13.
run_openssl() {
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
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid:always
subjectAltName = $(printf 'DNS:%s,' "*.elb.$AWS_REGION.amazonaws.com" "*.$AWS_REGION.compute.amazonaws.com" \
    "*.compute-1.amazonaws.com")DNS:node
CONFIG
    (cd "$work" && umask 077 && openssl "$@") 2>"$work/log" || fail "openssl cannot create certificates: $(cat "$work/log")"
}
