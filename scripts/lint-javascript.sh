#!/usr/bin/env bash
# Checks all JavaScript, and that the library's declarations are those of its source. With --write, updates them instead.
set -euo pipefail
cd "$(dirname "$0")/.."

fail() {
    echo "lint: $1" >&2
    exit 1
}

# TypeScript exports every @typedef. Only those before the first class are public. A private member would rule out fakes.
keep_public() {
    echo "// Generated from jobnode.mjs by 'make declarations'."
    awk '
        /^\/\*\*/ { comment = "" }
        /^(\/\*\*| \*)/ { comment = comment $0 "\n"; next }
        /^[a-z]/ {
            if (/^export declare/) has_class = 1
            is_public = /^export declare/ || (/^export type/ && !has_class)
            if (is_public) printf "%s", comment
            comment = ""
        }
        is_public && !/#private/'
}

PATH=$(npx --yes --prefer-offline --package=@biomejs/biome@2.6.9 --package=typescript@7.0.2 --package=@types/node@22.20.8 \
    -c "printenv PATH") || fail "npm cannot install Biome and TypeScript, see above"
mapfile -t javascript < <(git ls-files -co --exclude-standard '*.js' '*.mjs')
biome lint --error-on-warnings --skip=suspicious/noAssignInExpressions --skip=suspicious/noGlobalIsNan \
    --skip=suspicious/useIterableCallbackReturn "${javascript[@]}"

work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
tsc --ignoreConfig --checkJs --strict --target esnext --module preserve --skipLibCheck --types node \
    --typeRoots "$(dirname "$(command -v tsc)")/../@types" --declaration --emitDeclarationOnly --outDir "$work" \
    clients/javascript/jobnode.mjs
declarations=clients/javascript/jobnode.d.mts
if [ "${1:-}" = --write ]; then
    keep_public <"$work/jobnode.d.mts" >$declarations
fi
keep_public <"$work/jobnode.d.mts" | diff $declarations - || fail "$declarations is outdated: run 'make declarations'"
tsc --project .
