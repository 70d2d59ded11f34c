# Sourced by the scripts that check or bundle JavaScript. Puts Biome, Rollup and TypeScript on the PATH.
# shellcheck shell=bash

PATH=$(npx --yes --prefer-offline --package=@biomejs/biome@2.6.9 --package=rollup@4.70.0 --package=typescript@7.0.2 \
    --package=@types/node@22.20.8 -c "printenv PATH") || {
    echo "npm cannot install Biome, Rollup and TypeScript, see above." >&2
    exit 1
}

# Type-checks files that may use the modules of Node.js.
tsc_for_node() {
    tsc --ignoreConfig --checkJs --strict --target esnext --module preserve --skipLibCheck --types node \
        --typeRoots "$(dirname "$(command -v tsc)")/../@types" "$@"
}
