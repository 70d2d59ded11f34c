#!/usr/bin/env bash
# Builds jobnode as a single native binary. Usage: scripts/publish.sh DESTINATION [linux-x64|linux-arm64]
set -euo pipefail
cd "$(dirname "$0")/.."

destination=${1:?usage: scripts/publish.sh DESTINATION [linux-x64|linux-arm64]}
if [[ $OSTYPE != linux* ]]; then
    cat >&2 <<'TEXT'
publish: jobnode runs and is built on Linux. On other systems, use the packages from a release, or build them in a container:

  docker run --rm -v "$PWD:/src" -w /src mcr.microsoft.com/dotnet/sdk:10.0 \
    sh -c 'apt-get update && apt-get install -y make && make deb'

TEXT
    exit 1
fi
case $(uname -m) in
    x86_64) own=linux-x64 ;;
    aarch64 | arm64) own=linux-arm64 ;;
    *) echo "publish: jobnode runs on x86-64 and 64-bit Arm, not on $(uname -m)." >&2; exit 1 ;;
esac
machine=${2:-$own}

if ! dotnet --version >/dev/null 2>&1; then
    cat >&2 <<'TEXT'
publish: to build jobnode, install the .NET SDK 10, and run this again:

  curl -fsSL https://dot.net/v1/dotnet-install.sh | bash -s -- --channel 10.0
  export PATH="$HOME/.dotnet:$PATH"

TEXT
    exit 1
fi
bash scripts/install-tools.sh gcc /usr/include/stdio.h=libc6-dev

cross=()
if [ "$machine" = linux-arm64 ] && [ "$own" != "$machine" ]; then
    cross=("-p:CppCompilerAndLinker=$PWD/scripts/arm64-gcc.sh" -p:ObjCopyName=aarch64-linux-gnu-objcopy)
fi

# Use a separate artifacts directory: builds with and without a runtime identifier invalidate each other's restore.
echo "publish: compiling jobnode for $machine. This takes about three minutes on two cores, and longer the first time." >&2
# On a terminal, the compiler shows its own progress. Otherwise, print a dot every ten seconds.
if [ ! -t 1 ]; then
    while sleep 10 >/dev/null 2>&1; do printf . >&2; done &
    dots=$!
    trap 'kill "$dots"' EXIT
fi
dotnet publish src/JobNode -c Release -r "$machine" --artifacts-path "artifacts/build/$machine" \
    -o "artifacts/build/$machine/out" -p:RunAnalyzers=false "${cross[@]}" -v minimal --nologo

# Replace the binary by rename, so that running nodes keep the old file.
mkdir -p "$(dirname "$destination")"
cp "artifacts/build/$machine/out/jobnode" "$destination.new"
mv -f "$destination.new" "$destination"
echo "publish: $destination ($(stat -c %s "$destination" | numfmt --to=iec))" >&2
