#!/usr/bin/env bash
# Stops a pair of voters in turn, and restarts them with some of their flags missing. The status must name each mistake, and a
# node that is meant to run alone must be well. Requires root.
# Usage: scripts/rehearsals/two-hosts.sh
set -euo pipefail

# shellcheck source=scripts/rehearsals/namespaces.sh
. "$(dirname "$0")/namespaces.sh"
open=(--insecure --listen 0.0.0.0:5000 --cluster-listen 0.0.0.0:5001)
secret=(--join-token-file ../join-token)
usual=(--insecure --peers "10.0.0.1,10.0.0.2" "${secret[@]}")
(umask 077 && od -An -N32 -tx8 /dev/urandom | tr -d ' \n' >join-token)

serve() { on "$1" jobnode serve "${@:2}" >>"$1.log" 2>&1 & }

# expect NODE TEXT
expect() { within 60 says "$@" || fail "10.0.0.$1 does not say '$2': $(<status)"; }

expect_pair() { for node in 1 2; do expect "$node" '"detail":"2 nodes. The loss of either voter stops the cluster."'; done; }

serve 1 "${usual[@]}"
serve 2 "${usual[@]}"
expect_pair
stop 1 TERM
stop 2 TERM

# While its partner stays down, the last voter may be meant to run alone.
serve 2
expect 2 '"detail":"1 node. 10.0.0.1:5001 was shut down'
keeps_saying 2 '"health":"well"' || fail "a single node without peers is not well: $(<status)"

serve 1 "${usual[@]}"
within 30 finds_only 2 "10.0.0.1:5001 cannot reach this node on 10.0.0.2.* --cluster-listen" ||
    fail "the loopback port is not named: $(<findings)"
on 2 curl -fs -o /dev/null http://127.0.0.1:5000/readyz || fail "the node on loopback is not ready."
expect 1 --cluster-listen
stop 2 TERM
serve 2 "${usual[@]}"
expect_pair

# After a run on loopback, a node without --peers learns its address from its partner. That may be down, or reject it.
stop 1 KILL
stop 2 KILL
serve 2
expect 2 "cannot reach this node"
stop 2 KILL
serve 2 "${open[@]}"
expect 2 "This node last ran on loopback"
serve 1 "${usual[@]}"
expect 2 "learns its address from another node, but cannot connect to 10.0.0.1:5001"
stop 2 KILL
serve 2 "${open[@]}" "${secret[@]}"
expect_pair

# These nodes have no TLS, so a token reaches them only if the address says so.
with_token() { on 1 env JOBNODE_TOKEN=0123456789abcdef jobnode status --node "$1" >said 2>&1; }
! with_token 10.0.0.2 || fail "a token has crossed the network unencrypted."
grep -qF -- "--node http://10.0.0.2:5000" said || fail "the error does not name http://: $(<said)"
with_token http://10.0.0.2:5000 || fail "the suggested address does not work: $(<said)"
echo "two-hosts: the status has named each mistake."
