#!/usr/bin/env bash
# Installs artifacts/dist with the README's line, and runs the README's quick start on port 5000. It really installs jobnode, so
# it is meant for 'make bare JOB=user'.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
    echo "try-release: $*" >&2
    exit 1
}

# paste_line PATTERN: runs the first line of the README that matches.
paste_line() {
    local line
    line=$(grep -m 1 "$1" README.md) || fail "the README has no line with '$1'."
    bash -o pipefail -c "$line"
}

export RELEASE=file://$PWD/artifacts/dist PATH=$HOME/.local/bin:$PATH
paste_line 'curl .*/install.sh'
jobnode version --json

! curl -s -m 5 -o /dev/null http://127.0.0.1:5000/livez || fail "another program listens on port 5000. Stop it first."
data=$(mktemp -d)
jobnode serve --data-dir "$data" &
node=$!
trap 'kill "$node"; wait "$node"; rm -rf "$data"' EXIT
curl -fs --retry 60 --retry-delay 1 --retry-all-errors http://127.0.0.1:5000/readyz

id=$(paste_line '^curl .*/enqueue' | cut -d'"' -f4)
jobnode wait "$id" >/dev/null
result=$(paste_line '^curl .*/pullCompleted')

hash_again() { cut -d' ' -f1 | tr a-f A-F | basenc --base16 -d | sha512sum; }
expected=$(sha512sum LICENSE | hash_again | hash_again | cut -d' ' -f1)
[[ $result = *"$expected"* ]] || fail "expected $expected, but the result is $result"
echo "try-release: the result is correct: $result"
