#!/usr/bin/env bash
# Installs the Debian packages of missing tools.
# Usage: scripts/install-tools.sh [--optional] TOOL...    (COMMAND, COMMAND=PACKAGE or /PATH/TO/FILE=PACKAGE)
# With --optional, tools that cannot be installed are reported, but are no error.
set -euo pipefail

is_optional=false
if [ "${1:-}" = --optional ]; then
    is_optional=true
    shift
fi

give_up() {
    if $is_optional; then
        echo "install-tools: $1. Continuing without ${missing[*]}." >&2
        exit 0
    fi
    echo "install-tools: $1. Install ${missing[*]}, then run this again." >&2
    exit 1
}

missing=()
for tool in "$@"; do
    name=${tool%%=*}
    command -v "$name" >/dev/null || [[ $name == /* && -e $name ]] || missing+=("${tool#*=}")
done
[ ${#missing[@]} -gt 0 ] || exit 0

command -v apt-get >/dev/null || give_up "this system has no apt-get"
as_root=()
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || give_up "apt-get needs root, and this system has no sudo"
    as_root=(sudo)
fi
echo "install-tools: installing ${missing[*]} with ${as_root[*]:+sudo }apt-get" >&2
"${as_root[@]}" true || give_up "sudo was refused"
apt=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq -y -o DPkg::Lock::Timeout=120)

# .ci/run calls this script from two jobs at once, and 'apt-get update' does not wait for its own lock.
exec 9<"$0"
flock 9

# Prevent the packages from starting their services.
policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ]; then
    printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" install -m 755 /dev/stdin "$policy"
    trap '"${as_root[@]}" rm -f "$policy"' EXIT
fi

if ! log=$({ "${apt[@]}" update && "${apt[@]}" --no-install-recommends install "${missing[@]}"; } 2>&1); then
    echo "$log" >&2
    give_up "apt-get failed"
fi
