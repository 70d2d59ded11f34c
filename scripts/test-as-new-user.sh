#!/usr/bin/env bash
# Compiles and runs the quick suite as a new user, in a copy of the checkout whose path has a space. It adds that user to the
# system, so it is meant for a container: the workflow's job 'newcomer', or 'make bare'.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ "${CI:-}" != true ]; then
    echo "test-as-new-user: this would add a user to your system. Run it with 'make bare JOB=newcomer COMMAND=$0'." >&2
    exit 1
fi

checkout="/srv/My Projects"
useradd --create-home newcomer
cp -R . "$checkout"
chown -R newcomer "$checkout"
cd "$checkout"
runuser -u newcomer -- env PATH="$PATH" REQUIRE_TOOLS=1 make test
