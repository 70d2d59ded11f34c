# Runs the linters and all tests on every push to a branch. release.yml calls it for tags.
name: test
on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    # Some tests simulate hosts with network namespaces, which requires a privileged container.
    container: {image: "debian:12", options: --privileged}
    steps:
      - run: apt-get update && apt-get install -y ca-certificates curl git gcc make libicu72 zlib1g-dev
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with: {name: test-logs, path: "artifacts/test*", if-no-files-found: ignore}
