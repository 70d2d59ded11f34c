#!/usr/bin/env bash
# Runs artifacts/jobnode as a cluster of hosts in network namespaces, under load and with injected faults, and checks what
# its clients saw. Needs root.
# Usage: scripts/chaos.sh TIME        (90s, 10m or 2h)
#        scripts/chaos.sh obstacle    (prints why it cannot run on this machine, if so)
# Environment: SEED, NODES (3 to 9), VOTERS (how many of them should vote; default: 5 of five or more nodes, otherwise 3),
# FAULTS (all, or a comma-separated list), JOBNODE_BINARY. With EARLIER_BINARY, it upgrades from that instead (upgrade.sh).
set -euo pipefail
cd "$(dirname "$0")/.."

time=${1:?usage: scripts/chaos.sh TIME, for example 10m}
why_not=
if [ "$(id -u)" -ne 0 ]; then
    why_not="only root can create network namespaces"
elif [ ! -c /dev/net/tun ]; then
    why_not="/dev/net/tun does not exist"
elif ! unshare --net --mount --pid --fork true 2>/dev/null; then
    why_not="namespaces cannot be created on this machine"
fi

if [ "$time" = obstacle ]; then
    echo "$why_not"
    exit 0
elif [ -n "$why_not" ]; then
    echo "chaos: $why_not." >&2
    exit 1
fi

case $time in
    *h) seconds=$((${time%h} * 3600)) ;;
    *m) seconds=$((${time%m} * 60)) ;;
    *) seconds=${time%s} ;;
esac

nodes=${NODES:-3}
program=artifacts/chaos-program
dotnet publish src/JobNode.Chaos -c Release -o $program --disable-build-servers -v quiet --nologo
gcc -std=c11 -O2 -Wall -Wextra -Werror -fPIC -shared -o $program/shim.so src/JobNode.Chaos/shim.c

# In its own namespaces: however their first process ends, the kernel then ends everything else in them.
setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --fork --kill-child \
    dotnet $program/jobnode-chaos.dll "${JOBNODE_BINARY:-artifacts/jobnode}" $program/shim.so artifacts/chaos \
    "$seconds" "${SEED:-$RANDOM}" "$nodes" "${VOTERS:-$((nodes < 5 ? 3 : 5))}" "${FAULTS:-all}" \
    ${EARLIER_BINARY:+"$EARLIER_BINARY"} &
harness=$!

# unshare ignores signals. Its child stops gracefully on the first one, and at once on the second.
trap 'kill -TERM "$(tr -d " " <"/proc/$harness/task/$harness/children")"' INT TERM

code=0
while kill -0 "$harness" 2>/dev/null; do
    code=0
    wait "$harness" || code=$?
done
exit "$code"
