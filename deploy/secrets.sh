# Sourced by deploy.sh and teardown.sh. Manages the cluster's certificates and tokens, which nodes read from SSM Parameter Store.
# shellcheck shell=bash disable=SC2154,SC2034

secret_names=(ca.pem node.pem node-key.pem join-token api-tokens)

# prepare_secrets: creates the secrets unless they exist, and copies the CA certificate to the directory $secrets.
# Sets TOKEN, and sets $everybody to the token file's line for anonymous callers, if any.
prepare_secrets() {
    local found tokens
    found=$(run aws ssm get-parameters --names "${secret_names[@]/#/$path/}" --query 'Parameters[].Name' --output text)
    case $(wc -w <<<"$found" | tr -d ' ') in
        0) create_secrets ;;
        "${#secret_names[@]}") ;;
        *) fail "only some of the secrets exist in $path ($found). Delete them, so that a new set is created." ;;
    esac
    (umask 077 && mkdir -p "$secrets")
    read_secret ca.pem >"$secrets/ca.pem"
    tokens=$(read_secret api-tokens)
    everybody=$(grep '^\*' <<<"$tokens" || true)
    [ -z "$everybody" ] || [[ $(parameter AllowedCidr) != */0 ]] ||
        echo "Warning: anyone on the internet can send jobs and pull results. To require a token, remove the line '*' from" \
            "the parameter $path/api-tokens." >&2
    TOKEN=${TOKEN:-$(awk '/^[^#*]/ && !found++ { print $1 }' <<<"$tokens")}
}

read_secret() {
    run aws ssm get-parameter --name "$path/$1" --with-decryption --query Parameter.Value --output text
}

# Uses only options that LibreSSL on macOS supports too.
create_secrets() {
    local work name
    work=$(mktemp -d)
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
        new=(openssl req -config openssl.cnf -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -sha256)
        "${new[@]}" -x509 -extensions ca -days 3650 -subj "/CN=jobnode CA of $stack $(openssl rand -hex 4)" \
            -keyout ca-key.pem -out ca.pem
        "${new[@]}" -subj /CN=node -keyout node-key.pem -out node.csr
        openssl x509 -req -in node.csr -CA ca.pem -CAkey ca-key.pem -set_serial "0x$(openssl rand -hex 15)" -sha256 \
            -days 3649 -extfile openssl.cnf -extensions node -out node.pem
    ) 2>"$work/log" || fail "openssl cannot create certificates: $(cat "$work/log")"
    openssl rand -hex 32 >"$work/join-token"
    echo "$(openssl rand -hex 32) admin deploy" >"$work/api-tokens"
    # Allow anonymous access only if the API is not open to the whole internet.
    [[ $(parameter AllowedCidr) = */0 ]] || echo "* enqueue,pull" >>"$work/api-tokens"
    for name in "${secret_names[@]}"; do
        run aws ssm put-parameter --type SecureString --name "$path/$name" --value "file://$work/$name" >/dev/null
    done
    rm -r "$work"
}
