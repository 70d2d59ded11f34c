#!/usr/bin/env bash
# Starts a cluster built from an earlier commit and upgrades it node by node to artifacts/jobnode, with the load and the
# history checker of chaos.sh. Goes back to the earlier binary and forward again, before and after the last voter, and has
# it restore a backup of the new version. Then restores the snapshots and backups that the nodes wrote on the way.
# Caches the earlier binary in artifacts/earlier. Needs root.
# Usage: scripts/upgrade.sh COMMIT
# Environment: FROM_BINARY (a prebuilt binary instead of COMMIT), JOBNODE_BINARY, SEED, NODES, VOTERS, FULL_DISKS (if set,
# another program keeps every disk nearly full).
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
    echo "upgrade: $*" >&2
    exit 1
}

from=${1:-}
earlier=${FROM_BINARY:-}
if [ -n "$earlier" ]; then
    [[ -f $earlier && -x $earlier ]] || fail "FROM_BINARY is '$earlier', which is not an executable file."
elif [ -z "$from" ]; then
    read -r oldest oldest_commit <scripts/oldest-release
    fail "specify a commit of version $oldest or later to upgrade from, for example: make upgrade FROM=$oldest_commit"
elif ! git rev-parse --quiet --verify --end-of-options "$from^{commit}" >/dev/null 2>&1; then
    fail "this clone has no commit '$from'. If it is shallow, run 'git fetch --unshallow', or set FROM_BINARY."
fi

skip_reason=$(bash scripts/chaos.sh obstacle)
[ -z "$skip_reason" ] || fail "$skip_reason."

[ -n "$earlier" ] || earlier=$(bash scripts/publish-earlier.sh "$from")
[ -n "${JOBNODE_BINARY:-}" ] || make --no-print-directory publish
EARLIER_BINARY=$earlier exec bash scripts/chaos.sh 0s
