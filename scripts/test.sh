#!/usr/bin/env bash
# Runs the tests, and prints a dot for each that passes; the last line is "N passed, N failed, N skipped".
# A test that fails leaves the logs of its nodes in artifacts/test-results.
# Usage: scripts/test.sh [FILTER [OUTPUT]]
# FILTER is a namespace of the tests, such as Jobs, or has the syntax of 'dotnet test'. By default, it selects all but the system
# tests. The binary is published first if a selected test runs it. With 'all' as OUTPUT, tests that pass show their output too.
# Environment: SKIP_PUBLISH is for tests that have been given another binary. SKIP_BUILD runs the tests as they were compiled.
set -euo pipefail
cd "$(dirname "$0")/.."

mkdir -p artifacts
rm -rf artifacts/test-results
log=artifacts/test.log

# As a part of a name, Jobs would also select every test whose sentence mentions jobs.
filter=${1:-Suite!=System}
if grep -rqsixF --include='*.cs' "namespace JobNode.Tests.$filter;" src/JobNode.Tests; then
    filter=JobNode.Tests.$filter.
fi

# The analyzers take longer than the compiler, and 'make lint' runs them.
built=${SKIP_BUILD:+--no-build}
runner() { dotnet run --project src/JobNode.Tests -c Release -p:RunAnalyzers=false ${built:+"$built"} "$@"; }

publish_if_needed() {
    local listing status=0
    listing=$(runner -- --list-tests --filter "($filter)&Binary=Published" 2>&1) || status=$?
    case $status in
        0)
            echo "test: the published binary is needed by $(grep -om 1 'JobNode\.Tests\.[A-Z][^(]*' <<<"$listing")." >&4
            MAKEFLAGS='' make -s publish >&4 2>&4 || { echo "'make publish' has failed." && return 1; }
            ;;
        8) ;; # No such test.
        *) echo "$listing" && return 1 ;;
    esac
}

run_tests() {
    [ -n "$built" ] || echo "test: compiling the tests. After a change, this takes a minute or two on two cores." >&4
    if [[ -n $1 && -z ${SKIP_PUBLISH:-} ]]; then
        publish_if_needed || return 1
        built=--no-build
    fi
    runner -- --filter "$filter" --ansi off --progress off --output detailed --show-stdout "${2:-failed}" \
        --results-directory "$PWD/artifacts/test-results" \
        --hangdump --hangdump-timeout "${HANG_AFTER:-5m}" --hangdump-type none 4>&-
}

# A process that a test has left behind may keep the pipe open, so a last line marks the end of the run.
code=0
{ run_tests "${1:-}" "${2:-}" 4>&2 2>&1 && status=0 || status=$?; printf '\nend of run: %d\n' "$status"; } |
    while IFS= read -r line; do
        if [[ $line = "end of run: "* ]]; then
            printf '%s' "${end:-}"
            exit "${line##* }"
        fi
        printf '%s\n' "$line" >&3
        if [[ $line = "passed "* && -z ${2:-} ]]; then
            printf . && end=$'\n'
        elif [ -n "$line" ]; then
            printf '%s%s\n' "${end:-}" "$line" && end=""
        fi
    done 3>"$log" || code=$?

# The runner's own summary is missing if the run was aborted.
count() { grep -ac "^$1 " "$log" || true; }
passed=$(count passed)
failed=$(count failed)
skipped=$(count skipped)

[ -n "${1:-}" ] || echo "'make test-system' runs the slow tests, and those that need the native binary or other programs."

# CI logs are often truncated to their tail, so list the skipped and failed tests last. A test may print any bytes.
export LC_ALL=C
sed -n '/^skipped / { N; s/^skipped \(.*\) ([^(]*)\n */  Skipped \1: /p; }' "$log" | sort -u
sed -n 's/^failed /  Failed /p' "$log" | sort -u
sed -n '/^The following tests were still running/,/^[^[]/ s/^\[[0-9:]*\] /  Hung: /p' "$log"

# The runner exits with 2 if tests have failed. Any other code means a failed build, a hang, a crash, or no test at all.
if [ "$code" -eq 8 ] && [ "$skipped" -eq 0 ]; then
    echo "  No test matches '$filter'. Name a namespace, or a part of a test's name without its arguments."
    failed=1
elif [ "$code" -ne 0 ] && { [ "$code" -ne 2 ] || [ "$failed" -eq 0 ]; }; then
    echo "  The run was aborted, so some tests did not run. $log has the reason."
    failed=$((failed + 1))
elif [ $((passed + failed)) -eq 0 ]; then
    echo "  All tests were skipped."
    failed=1
fi

echo "$passed passed, $failed failed, $skipped skipped"
[ "$failed" -eq 0 ]
