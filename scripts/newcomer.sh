#!/usr/bin/env bash
# Runs 'make test' as a newcomer might: without root, in a path with a space, in German, behind a proxy that does not answer, and
# with a temporary directory that is reached through a link, as on a Mac. Linux only.
# It compiles and downloads nothing, but runs the tests that 'make test' or 'make lint' has compiled, in a copy of the checkout.
# Usage: scripts/newcomer.sh [FILTER]    (the logs come back to artifacts/test.log and artifacts/test-results)
set -euo pipefail
cd "$(dirname "$0")/.."

compiled=src/JobNode.Tests/bin/Release
if [ ! -d $compiled ]; then
    echo "newcomer: the tests are not compiled. Run 'dotnet build src/JobNode.Tests -c Release' first." >&2
    exit 1
fi
bash scripts/install-tools.sh git /usr/share/i18n/locales/de_DE=locales
mkdir -p artifacts
rm -rf artifacts/test.log artifacts/test-results

# Another user may be unable to enter the checkout, or this user's own temporary directory.
work=$(mktemp -d /tmp/newcomer.XXXXXX)
trap 'chmod -R u+rwX "$work"; rm -rf "$work"' EXIT
checkout="$work/home/My Projects/jobnode"
mkdir -p "$checkout" "$work"/{locales,private/tmp}
ln -s private/tmp "$work/tmp"
localedef -i de_DE -f UTF-8 "$work/locales/de_DE.UTF-8"

# Git also lists the files that were deleted since the last commit.
git ls-files -zco --exclude-standard | tar -c --null --ignore-failed-read -T - $compiled | tar -x -C "$checkout"

sdk=$(dirname "$(readlink -f "$(command -v dotnet)")")
as_newcomer=()
if [ "$(id -u)" -eq 0 ]; then
    as_newcomer=(setpriv --reuid=65534 --regid=65534 --clear-groups)
    # The SDK's installer puts it into root's home. setpriv keeps root's capabilities until it has started its program, env.
    if ! "${as_newcomer[@]}" env test -x "$sdk/dotnet"; then
        cp -R "$sdk" "$work/dotnet"
        sdk=$work/dotnet
    fi
    chown -R 65534:65534 "$work"
fi

status=0
(
    cd "$checkout"
    unset "${!XDG_@}" "${!LC_@}" "${!SUDO_@}" "${!DOTNET_ROOT@}" DOTNET_CLI_HOME NUGET_PACKAGES USER LOGNAME no_proxy NO_PROXY
    export HOME=$work/home TMPDIR=$work/tmp PATH=$sdk:/usr/local/bin:/usr/bin:/bin
    # In a new home, the SDK would try to repair its workloads.
    export DOTNET_SKIP_WORKLOAD_INTEGRITY_CHECK=1
    for name in http_proxy https_proxy all_proxy HTTP_PROXY HTTPS_PROXY ALL_PROXY; do export $name=http://127.0.0.1:1; done
    exec "${as_newcomer[@]}" env LOCPATH="$work/locales" LANG=de_DE.UTF-8 LANGUAGE=de SKIP_BUILD=1 SKIP_PUBLISH=1 \
        make --no-print-directory test FILTER="${1:-}"
) || status=$?

for logs in "$checkout"/artifacts/{test.log,test-results}; do
    [ ! -e "$logs" ] || cp -R "$logs" artifacts/
done
exit "$status"
