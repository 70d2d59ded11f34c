#!/usr/bin/env bash
# Runs artifacts/jobnode as a cluster in network namespaces, injects faults under load, and checks the history that the
# clients recorded. Needs root.
# Usage: scripts/chaos.sh TIME        (90s, 10m or 2h)
#        scripts/chaos.sh obstacle    (prints why it cannot run on this machine, or an empty line if it can)
# Environment: SEED, NODES (3 to 9), VOTERS (default: 5 with five or more nodes, otherwise 3), FAULTS (all, or a
# comma-separated list), JOBNODE_BINARY, HARNESS (a jobnode-chaos.dll that is already built). With EARLIER_BINARY, runs a
# rolling upgrade from that binary instead (upgrade.sh).
set -euo pipefail
cd "$(dirname "$0")/.."

time=${1:?usage: scripts/chaos.sh TIME, for example 10m}
skip_reason=
if [ "$(id -u)" -ne 0 ]; then
    skip_reason="only root can create network namespaces"
elif [ ! -c /dev/net/tun ]; then
    skip_reason="/dev/net/tun does not exist"
elif ! unshare --net --mount --pid --fork true 2>/dev/null; then
    skip_reason="namespaces cannot be created on this machine"
fi

if [ "$time" = obstacle ]; then
    echo "$skip_reason"
    exit 0
elif [ -n "$skip_reason" ]; then
    echo "chaos: $skip_reason." >&2
    exit 1
fi

case $time in
    *h) seconds=$((${time%h} * 3600)) ;;
    *m) seconds=$((${time%m} * 60)) ;;
    *) seconds=${time%s} ;;
esac

nodes=${NODES:-3}
program=artifacts/chaos-program
mkdir -p $program
# The simulated hosts must not see the record of this user's own node.
export XDG_STATE_HOME=$PWD/artifacts/chaos/state

[ -n "${HARNESS:-}" ] ||
    dotnet publish src/JobNode.Chaos -c Release -o $program -p:RunAnalyzers=false --disable-build-servers -v quiet --nologo
gcc -std=c11 -O2 -Wall -Wextra -Werror -fPIC -shared -o $program/shim.so src/JobNode.Chaos/shim.c

# The harness is PID 1 of its own namespaces, so the kernel kills everything in them however it exits.
setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --fork --kill-child \
    dotnet "${HARNESS:-$program/jobnode-chaos.dll}" "${JOBNODE_BINARY:-artifacts/jobnode}" $program/shim.so artifacts/chaos \
    "$seconds" "${SEED:-$RANDOM}" "$nodes" "${VOTERS:-$((nodes < 5 ? 3 : 5))}" "${FAULTS:-all}" \
    ${EARLIER_BINARY:+"$EARLIER_BINARY" ${FULL_DISKS:+full-disks}} &
harness=$!

# unshare ignores signals, so forward them to its child, which stops gracefully on the first and immediately on the second.
trap 'kill -TERM "$(tr -d " " <"/proc/$harness/task/$harness/children")"' INT TERM

code=0
while kill -0 "$harness" 2>/dev/null; do
    code=0
    wait "$harness" || code=$?
done
exit "$code"
