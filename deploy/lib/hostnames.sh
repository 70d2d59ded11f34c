# Sourced by deploy.sh. Keeps HostNames in step with the ACM certificate: clients call the cluster under the first of them.
# shellcheck shell=bash disable=SC2154

# describe_certificate ARN: prints its status, and then its names, one per line.
describe_certificate() {
    run aws acm describe-certificate --certificate-arn "$1" --query 'Certificate.[Status, SubjectAlternativeNames][]' \
        --output text | tr '\t' '\n'
}

# Reads the output of describe_certificate, and prints the names that are no wildcards.
plain_names() { sed '1d; /^\*/d'; }

# covers NAME: reads the output of describe_certificate. A wildcard stands for one label.
covers() { grep -ixF -e "$1" -e "*.${1#*.}" >/dev/null; }

# Reads the output of describe_certificate, and prints its HostNames. Those that clients already use stay first.
derive_names() {
    local described name
    described=$(cat)
    {
        for name in $(parameter HostNames | tr , ' '); do
            ! covers "$name" <<<"$described" || echo "$name"
        done
        plain_names <<<"$described"
    } | awk 'NF && !seen[$0]++' | paste -sd, -
}

# Whether the stack's HostNames came from its certificate, and not from the user.
has_derived_names() {
    [ -n "$(deployed HostNames)" ] || return 0
    [ -n "$(deployed CertificateArn)" ] &&
        [ "$(describe_certificate "$(deployed CertificateArn)" | plain_names | sort)" = \
            "$(deployed HostNames | tr , '\n' | sort)" ]
}

choose_host_names() {
    local arn described names first
    arn=$(parameter CertificateArn)
    [ -n "$arn" ] && { is_given CertificateArn || is_given HostNames; } || return 0
    if ! described=$(describe_certificate "$arn" 2>&1); then
        [[ -n $(parameter HostNames) && ($described = *AccessDenied* || $arn != arn:*:acm:*) ]] ||
            fail "cannot read the certificate, which must be in $AWS_REGION: $described"
        echo "Note: the certificate could not be read, so make sure that it covers HostNames=$(parameter HostNames)." >&2
        return
    fi

    names=$(derive_names <<<"$described")
    if [ -z "$(given HostNames)" ] && [ -n "$names" ] && { is_given HostNames || has_derived_names; }; then
        parameters+=("HostNames=$names")
        [ -z "$existing" ] || ! changes HostNames || echo "The certificate changes HostNames to $names, which replaces the nodes."
    fi
    first=$(parameter HostNames | cut -d, -f1)
    [ -n "$first" ] || fail "the certificate has only wildcard names. Specify a host name, such as HostNames=jobs.example.com."
    covers "$first" <<<"$described" ||
        fail "clients would call $first, the first of HostNames, but the certificate is for $(sed 1d <<<"$described" |
            paste -sd, -). Specify HostNames that it covers."

    case ${described%%$'\n'*} in
        ISSUED) ;;
        PENDING_VALIDATION) echo "Warning: the certificate awaits validation. Unless ACM issues it first, the stack fails." >&2 ;;
        *) fail "the certificate's status is ${described%%$'\n'*}. Specify a CertificateArn that is valid." ;;
    esac
}
