# Publishes the output of 'make dist' as a GitHub release for each version tag, such as v0.3.0.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  release:
    # Debian 12 has a glibc old enough for every system that jobnode supports.
    runs-on: ubuntu-latest
    container: debian:12
    steps:
      - run: apt-get update && apt-get install -y ca-certificates curl git gcc make libicu72 zlib1g-dev gh
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with: {global-json-file: global.json}
      - run: git config --global --add safe.directory "$PWD"
      - run: make dist RELEASE="https://github.com/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - run: gh release create "$GITHUB_REF_NAME" artifacts/dist/* --generate-notes
        env: {GH_TOKEN: "${{ github.token }}"}
