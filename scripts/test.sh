#!/usr/bin/env bash
# Runs the tests, and prints a dot for each that passes; the last line is "N passed, N failed, N skipped".
# A test that fails leaves the logs of its nodes in artifacts/test-results.
# Usage: scripts/test.sh [FILTER [LOGGER]]   (in the syntax of 'dotnet test'; by default, all but the system tests)
set -euo pipefail
cd "$(dirname "$0")/.."

mkdir -p artifacts
rm -rf artifacts/test-results
log=artifacts/test.log
code=0
# The analyzers take longer than the compiler, and 'make lint' runs them.
dotnet test src/JobNode.Tests -c Release -p:RunAnalyzers=false --nologo -v minimal --logger "${2:-console;verbosity=normal}" \
    --blame-hang-timeout "${HANG_AFTER:-5m}" --blame-hang-dump-type none --results-directory artifacts/test-results \
    --filter "${1:-Suite!=System}" -- xUnit.InternalDiagnosticMessages=true 2>&1 | tee "$log" |
    while IFS= read -r line; do
        # shellcheck disable=SC2016  # $type is a field of xunit's JSON
        case $line in
            "  Passed "*) printf . && end=$'\n' ;;
            "  Skipped "*) printf s && end=$'\n' ;;
            # These lines duplicate the logger's output. The log file keeps them.
            "[xUnit.net "* | '{"$type":'*) ;;
            *) printf '%s%s\n' "${end:-}" "$line" && end="" ;;
        esac
    done || code=$?

# The log ends with "     Passed: 30", "     Failed: 1" and "    Skipped: 2".
passed=$(sed -n 's/^ *Passed: \([0-9]*\)$/\1/p' "$log" | tail -1)
failed=$(sed -n 's/^ *Failed: \([0-9]*\)$/\1/p' "$log" | tail -1)
skipped=$(sed -n 's/^ *Skipped: \([0-9]*\)$/\1/p' "$log" | tail -1)

# A hang or a crash ends the run early. Other failures must not hide that.
aborted=$(sed -n '/^The test running when the crash occurred/,/^$/ s/^JobNode\./  Hung or crashed: &/p' "$log")
if grep -qE '^Test Run Aborted|^\[xUnit.net .* \[FATAL ERROR\]' "$log"; then
    aborted="${aborted:+$aborted$'\n'}  The run was aborted, so some tests did not run. $log has the reason."
    failed=$((${failed:-0} + 1))
fi

# xunit's adapter drops a result whose message has a control character, and the run then counts as a success. Only the adapter's
# diagnostics show it.
lost=$(awk '
    function field(start, stop,   rest) {
        rest = substr($0, index($0, start) + length(start))
        return substr(rest, 1, index(rest, stop) - 1)
    }
    /Discovered \[execution\] test case/ { names[field("(ID = \047", "\047")] = field("test case \047", "\047 (ID = ") }
    /Received unparseable output.*"test-failed"/ {
        print "  Failed " names[field("\"TestCaseUniqueID\":\"", "\"")] ": " field("\"Messages\":[", "],\"StackTraces\"")
    }' "$log")
[ -z "$lost" ] || failed=$((${failed:-0} + $(wc -l <<<"$lost")))

# A failed build or a run in which no test passed must not count as a pass.
if [ "${failed:-0}" -eq 0 ] && { [ "${passed:-0}" -eq 0 ] || [ "$code" -ne 0 ]; }; then
    failed=1
fi

[ -n "${1:-}" ] || echo "'make test-system' runs the other tests, which need a browser, Python, Node.js and more."

# CI logs are often truncated to their tail, so list the skipped and failed tests last.
sed -n 's/^\[xUnit.net [^]]*\] *//p' "$log" | sed -n '/ \[SKIP\]$/ { N; s/\(.*\) \[SKIP\]\n/  Skipped \1: /p; }' | sort -u
grep -E '^ +Failed [A-Z]' "$log" | sort -u || true
[ -z "$lost" ] || echo "$lost"
[ -z "$aborted" ] || echo "$aborted"
echo "${passed:-0} passed, ${failed:-0} failed, ${skipped:-0} skipped"
[ "${failed:-0}" -eq 0 ]
