#!/usr/bin/env bash
# Runs the shell blocks of README.md, the cluster's in several shells, and fails unless the results are correct.
# Usage: scripts/first-five-minutes.sh [PORTS]    (61 moves the ports from 5000-5031 to 6100-6131)
set -euo pipefail
cd "$(dirname "$0")/.."

ports=${1:-50}
# Use a shorter job, so that it finishes even on a busy machine, where the idle-priority hash threads are starved.
readme=$(sed "s/127\.0\.0\.1:50/127.0.0.1:$ports/g; s/3000000/300000/" README.md)
block() { awk -v wanted="$1" '/^```/ { inside = /sh$/; number += inside; next } inside && number == wanted' <<<"$readme"; }

TMPDIR=$(mktemp -d)
export TMPDIR
trap 'kill -9 $(jobs -p) 2>/dev/null || true; rm -r "$TMPDIR"' EXIT

# The node that 'make run' starts.
artifacts/jobnode serve --data-dir "$TMPDIR/node" --listen "127.0.0.1:${ports}00" --cluster-listen "127.0.0.1:${ports}01" &
curl -fs --retry 60 --retry-delay 1 --retry-connrefused "http://127.0.0.1:${ports}00/readyz"
(
    cp LICENSE "$TMPDIR"
    cd "$TMPDIR"
    eval "$(block 1)" | tee answers
    until grep -q '"result"' answers; do eval "$(block 1 | tail -1)" | tee -a answers; done
    right=$(sha512sum <LICENSE)
    # shellcheck disable=SC2059  # the format string converts hex to bytes
    for _ in 2 3; do right=$(printf "$(sed 's/ .*//; s/../\\x&/g' <<<"$right")" | sha512sum); done
    grep -q "\"result\":\"${right%% *}\"" answers || { echo "first-five-minutes: expected ${right%% *}." >&2; exit 1; }
)
kill %1
wait

# Paste the cluster's block into each shell. 'wait' returns only after all nodes have exited.
for shell in "bash --norc" "dash" "zsh -f"; do
    command -v "${shell%% *}" >/dev/null || continue
    printf '%s\nwait; exit\n' "$(block 2)" | timeout 100 script -qec "$shell -i" "$TMPDIR/answers"
    grep -q 'Right:' "$TMPDIR/answers" || { echo "first-five-minutes: wrong result in $shell." >&2; exit 1; }
done
