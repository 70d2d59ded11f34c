#!/usr/bin/env bash
# Pastes the README's 'jobnode serve --peers' line on three hosts, and uses the cluster with curl from a fourth while its leader
# is killed. The hosts are network namespaces on a switch that leads nowhere else. Requires root.
# Usage: scripts/three-hosts.sh
set -euo pipefail

if [ "${1:-}" != sandboxed ]; then
    # All processes and networks end with the first process of these namespaces.
    exec unshare --net --mount --pid --mount-proc --fork --kill-child bash "$0" sandboxed
fi

cd "$(dirname "$0")/.."
export PATH=$PWD/artifacts:$PATH
line=$(grep -x 'jobnode serve --peers .*' README.md)
mount -t tmpfs tmpfs /run
mkdir /run/hosts
cd /run/hosts

fail() {
    echo "three-hosts: $*" >&2
    tail -n 20 ./*.log >&2
    exit 1
}

# on HOST COMMAND...
on() { ip netns exec "host$1" env -i -C "$1" PATH="$PATH" HOME="$PWD/$1" "${@:2}"; }

# within SECONDS COMMAND...: repeats the command until it succeeds.
within() {
    local last=$((SECONDS + $1))
    until "${@:2}"; do
        ((SECONDS < last)) || return 1
        sleep 0.2
    done
}

# says NODE TEXT: the status there has that text.
says() { [[ $(on 4 curl -s -m 5 "http://10.0.0.$1:5000/status") = *"$2"* ]]; }

enqueue() {
    on 4 curl -s -m 30 "http://10.0.0.$1:5000/enqueue?iterations=3" -F "data=@dummy" -X PUT >answer || true
    grep -q '"id"' answer || fail "10.0.0.$1 has not accepted a job: $(<answer)"
}

# pull NODE COUNT: collects results there, and succeeds once there are that many correct ones.
pull() {
    on 4 curl -s -m 30 -X POST "http://10.0.0.$1:5000/pullCompleted?top=10" >>results
    [ "$(grep -o "\"result\":\"${right%% *}\"" results | wc -l)" -eq "$2" ]
}

ip link add switch up type bridge
for host in 1 2 3 4; do
    mkdir "$host"
    ip netns add "host$host"
    ip link add "port$host" up master switch type veth peer name eth0 netns "host$host"
    ip -n "host$host" address add "10.0.0.$host/24" dev eth0
    ip -n "host$host" link set eth0 up
    ip -n "host$host" link set lo up
done

head -c 100000 /dev/urandom >4/dummy
right=$(sha512sum <4/dummy)
# shellcheck disable=SC2059  # the format string converts hex to bytes
for _ in 2 3; do right=$(printf "$(sed 's/ .*//; s/../\\x&/g' <<<"$right")" | sha512sum); done

for node in 1 2 3; do on "$node" sh -c "$line" >"$node.log" 2>&1 & done
for node in 1 2 3; do
    within 60 says "$node" '"detail":"3 nodes; any one of them can fail."' || fail "10.0.0.$node is not in a cluster of three."
done

for node in 1 2 3; do
    enqueue "$node"
    within 30 pull $((node % 3 + 1)) "$node" || fail "the result of 10.0.0.$node is missing: $(<results)"
done

for leader in 1 2 3 none; do
    if says 1 "\"leader\":\"10.0.0.$leader:5000\""; then break; fi
done
[ "$leader" != none ] || fail "the status names no leader."
first=$((leader % 3 + 1))
second=$((first % 3 + 1))
enqueue "$leader"
ip netns pids "host$leader" | xargs kill -9
enqueue "$first"
within 30 pull "$second" 5 || fail "a result is missing after the crash: $(<results)"
within 30 says "$first" "10.0.0.$leader:5000 is unreachable" || fail "the status does not name the dead node."
echo "three-hosts: all 5 results are correct, and the status names the dead leader 10.0.0.$leader:5000."
