#!/usr/bin/env bash
# Smoke-tests a build on Linux, on macOS, or in Git Bash on Windows. Given a folder of packages, it installs the .NET tool from it
# into a temporary directory, and tests that. Usage: scripts/smoke.sh PROGRAM|FOLDER [API_PORT CLUSTER_PORT]
set -euo pipefail

jobnode=${1:?usage: scripts/smoke.sh PROGRAM|FOLDER [API_PORT CLUSTER_PORT]}
jobnode=$(cd "$(dirname "$jobnode")" && pwd)/$(basename "$jobnode")
api=127.0.0.1:${2:-5970}
cluster=127.0.0.1:${3:-5971}
export JOBNODE_NODE=$api

work=$(mktemp -d)
node=
finish() {
    local code=$?
    [ -z "$node" ] || { kill -9 "$node" && wait "$node"; } 2>/dev/null || true
    [ "$code" = 0 ] || { echo "smoke: failed. The logs follow." && tail -n 40 ./*.log; } >&2 || true
    cd / && rm -rf "$work"
    exit "$code"
}
trap finish EXIT
cd "$work"

fail() {
    echo "smoke: $1" >&2
    exit 1
}

# serve DIRECTORY [FLAG...]: returns once the node accepts jobs.
serve() {
    : >"$1.log"
    "$jobnode" serve --threads 1 --listen "$api" --cluster-listen "$cluster" --data-dir "$@" >"$1.log" 2>&1 &
    node=$!
    local deadline=$((SECONDS + 120))
    until grep -q 'New jobs are accepted' "$1.log"; do
        if ! kill -0 "$node" 2>/dev/null || [ "$SECONDS" -gt "$deadline" ]; then fail "the node did not start."; fi
        sleep 0.2
    done
}

stop() {
    "$jobnode" drain >/dev/null
    wait "$node"
    node=
}

if [ -d "$jobnode" ]; then
    echo "smoke: the .NET tool"
    feed=$jobnode
    # A cached package of the same version would be preferred to the one under test.
    export NUGET_PACKAGES=$work/packages
    dotnet tool install jobnode --source "$feed" --tool-path tool >install.log 2>&1
    jobnode=$work/tool/jobnode
    dotnet dnx jobnode --source "$feed" --yes -- version >dnx.log 2>&1
    grep -qF "$("$jobnode" version)" dnx.log || fail "dnx runs another version."
fi
"$jobnode" version

echo "smoke: a folder, against known sums"
serve first
mkdir -p folder/sub
printf abc >folder/abc
: >"folder/sub/空 & 100%"
# From Python's hashlib, with 10,000 iterations.
{
    printf %s ea2c6bb5998b2db263f424d8819f4dc1db099cd3d4ba6bc17d821bac32264cdf
    echo "6f631fb934f4aee29715ce159cd7155c9716faa220f5287e6aad03f16530a670  folder/abc"
    printf %s 11be7c4d5d4996410891f551d9fe000958ff21851c979e17daf5f51ad42f6a9a
    echo "5cb4d7d51cf03fbf687266bd7e29e794e2e81a48ac1b7a17ed019e803f5bcc06  folder/sub/空 & 100%"
} >expected
"$jobnode" enqueue folder/ --iterations 1e4 --batch folder --wait >sums
diff expected sums
"$jobnode" enqueue folder/abc --iterations 1e4 --hash sha256 --wait >sums
echo "956667b3b1ac8a0d00a100c913fa578ed8ac08b460b3f807156f7e66bdadf4eb  folder/abc" | diff - sums

echo "smoke: status"
"$jobnode" status >status.log
grep -q leader status.log || fail "the status names no leader."

echo "smoke: a closed pipe loses no result"
# Their lines do not fit in a pipe's buffer.
mkdir many
for file in {1..1000}; do echo "$file" >"many/$file"; done
"$jobnode" enqueue many/ --iterations 1 --batch many >/dev/null
"$jobnode" wait --batch many >/dev/null
{ "$jobnode" pull --all --batch many 2>pull.log || true; } | head -1 >/dev/null
key=$(sed -n 's/.*--idempotency-key \([^ ]*\).*/\1/p' pull.log)
[ -n "$key" ] || fail "pull does not say how to get the results again."
"$jobnode" pull --batch many --idempotency-key "$key" >sums
[ "$(grep -c '  many/' sums)" = 1000 ] || fail "results are missing."

echo "smoke: backup and restore"
"$jobnode" backup jobs.backup >/dev/null
stop
"$jobnode" restore jobs.backup --data-dir restored >/dev/null

echo "smoke: certificates, and the restored results over TLS"
"$jobnode" certs init --dir certs >/dev/null
"$jobnode" certs node a --dir certs --address 127.0.0.1 >/dev/null
for key in certs/*-key.pem; do
    case $(uname -s) in
        # (I) marks a permission that is inherited from the directory.
        MINGW* | MSYS*) shared=$(icacls "$key" | sed -n '/(I)/p') ;;
        *) shared=$(find "$key" ! -perm 600) ;;
    esac
    [ -z "$shared" ] || fail "others may be able to read $key."
done
serve restored --api-cert certs/a.pem --api-key certs/a-key.pem \
    --cluster-ca certs/ca.pem --cluster-cert certs/a.pem --cluster-key certs/a-key.pem
export JOBNODE_NODE=https://$api JOBNODE_CA=certs/ca.pem
"$jobnode" results --batch folder >sums
diff expected sums
stop
echo "smoke: passed"
