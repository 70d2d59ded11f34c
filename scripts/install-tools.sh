#!/usr/bin/env bash
# Installs the Debian packages of missing tools.
# Usage: scripts/install-tools.sh TOOL...    (COMMAND, COMMAND=PACKAGE or /PATH/TO/FILE=PACKAGE)
set -euo pipefail

missing=()
for tool in "$@"; do
    name=${tool%%=*}
    command -v "$name" >/dev/null || [[ $name == /* && -e $name ]] || missing+=("${tool#*=}")
done
[ ${#missing[@]} -gt 0 ] || exit 0

command -v apt-get >/dev/null || {
    echo "install-tools: install ${missing[*]}, then run this again." >&2
    exit 1
}
echo "install-tools: installing ${missing[*]}" >&2
as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(sudo)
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
    printf '%s\ninstall-tools: apt-get failed. Install %s, then run this again.\n' "$log" "${missing[*]}" >&2
    exit 1
fi
