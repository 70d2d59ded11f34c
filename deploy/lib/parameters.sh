# Sourced by deploy.sh, connect.sh and renew.sh. The stack's parameters: those that are deployed, and those of this run.
# shellcheck shell=bash disable=SC2154

# Lines of Name=Value. $existing also has StackStatus, and is empty if there is no stack.
existing=''
parameters=()

read_stack() {
    local query="Stacks[0].[join('=', ['StackStatus', StackStatus]), Parameters[].join('=', [ParameterKey, ParameterValue])][]"
    if existing=$(run aws cloudformation describe-stacks --stack-name "$stack" --output text --query "$query" 2>&1); then
        existing=${existing//$'\t'/$'\n'}
        # A stack in review has no resources yet, so treat it as new.
        [ "$(deployed StackStatus)" != REVIEW_IN_PROGRESS ] || existing=
    else
        [[ $existing = *"does not exist"* ]] || fail "$existing"
        existing=
    fi
}

# Bash 3.2 on macOS treats an empty array as unset.
overrides() { printf '%s\n' ${parameters[@]+"${parameters[@]}"}; }
last_value() { awk -v name="$1=" 'index($0, name) == 1 { value = substr($0, length(name) + 1) } END { print value }'; }

# Each takes a NAME: its value in the stack, in this run, and after this run. The last value wins, as in the AWS CLI.
deployed() { last_value "$1" <<<"$existing"; }
given() { overrides | last_value "$1"; }
parameter() { { echo "$existing" && overrides; } | last_value "$1"; }
is_set() { [[ $'\n'$existing$'\n'$(overrides) = *$'\n'$1=* ]]; }
is_given() { [[ $'\n'$(overrides) = *$'\n'$1=* ]]; }
changes() { [ "$(parameter "$1")" != "$(deployed "$1")" ]; }

# default NAME VALUE: sets a parameter unless it already has a value.
default() { [ -n "$(parameter "$1")" ] || parameters+=("$1=$2"); }

has_balancer() { [ "$(parameter LoadBalancer)" != no ]; }
had_balancer() { [ -n "$existing" ] && [ "$(deployed LoadBalancer)" != no ]; }
adds_balancer() { has_balancer && ! had_balancer; }

# Whether clients call a private address.
is_internal() {
    if has_balancer; then [ "$(parameter Scheme)" = internal ]; else [ "$(parameter PublicAddresses)" = no ]; fi
}

# contains RANGE ADDRESS-OR-RANGE
contains() {
    awk -v outer="$1" -v inner="$2/32" 'function network(parts) {
        return int((((parts[1] * 256 + parts[2]) * 256 + parts[3]) * 256 + parts[4]) / 2 ^ (32 - o[5]))
    } BEGIN { split(outer, o, "[./]"); split(inner, i, "[./]"); exit !(i[5] + 0 >= o[5] + 0 && network(i) == network(o)) }'
}

is_private() {
    contains 10.0.0.0/8 "$1" || contains 172.16.0.0/12 "$1" || contains 192.168.0.0/16 "$1" || contains 100.64.0.0/10 "$1"
}

# is_public RANGE: whether it has more of the internet than one organization's /16.
is_public() { [ -n "$1" ] && [ "${1#*/}" -lt 16 ] && ! is_private "$1"; }

own_address() {
    local own
    own=$(run curl -4 -fsS --max-time 20 https://checkip.amazonaws.com || true)
    [[ ! $own =~ ^[0-9]+(\.[0-9]+){3}$ ]] || echo "$own"
}
