#!/usr/bin/env bash
# Benchmarks artifacts/jobnode, compares it with the binary VERSUS if given, and writes bench/RESULTS.md.
# Usage: [VERSUS=PATH] [PEER=COMMAND] [QUICK=1] [ONLY="jobs lanes"] [KILLS=10] [ROUNDS=5] scripts/bench.sh
# QUICK=1 only checks that the benchmarks work: it takes two minutes and writes to artifacts/bench-quick.md.
# PEER starts one more job server on 127.0.0.1:{port}, for ONLY=whole: PEER="python3 server.py {port}".
# KILLS is the number of leaders to kill in each of the rounds.
set -euo pipefail
cd "$(dirname "$0")/.."

gcc -std=c11 -O2 -fPIC -shared -o artifacts/shim.so src/JobNode.Chaos/shim.c
rm -f artifacts/ipsec-mb
if [ -e /usr/include/intel-ipsec-mb.h ]; then
    gcc -std=c11 -O2 -Wall -Wextra -o artifacts/ipsec-mb bench/Peers/ipsec-mb.c -lIPSec_MB
fi
dotnet build bench -c Release -v quiet --nologo
arguments=()
[ -z "${VERSUS:-}" ] || arguments+=(--versus "$VERSUS")
[ -z "${PEER:-}" ] || arguments+=(--peer "$PEER")
[ -z "${QUICK:-}" ] || arguments+=(--quick --page artifacts/bench-quick.md)
# shellcheck disable=SC2206  # ONLY is a list of words.
[ -z "${ONLY:-}" ] || arguments+=(--only $ONLY)
[ -z "${KILLS:-}" ] || arguments+=(--kills "$KILLS")
[ -z "${ROUNDS:-}" ] || arguments+=(--rounds "$ROUNDS")
exec dotnet bench/bin/Release/net10.0/JobNode.Bench.dll run "${arguments[@]}"
