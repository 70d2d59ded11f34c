# For each version tag, such as v0.3.0, whose tests pass: publishes the output of 'make dist' as a GitHub release, and its
# images as ghcr.io/OWNER/REPOSITORY:0.3.0. A package on GHCR is private until its owner makes it public.
# If the secret NUGET_API_KEY is set, it also pushes the .NET tool to nuget.org.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  # The chart pulls the image by the version in the source, and the image is published under the tag.
  version:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's|.*<VersionPrefix>\(.*\)</VersionPrefix>.*|\1|p' Directory.Build.props)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but the version is $version. Change one of them."
            exit 1
          fi
  test:
    needs: version
    uses: ./.github/workflows/test.yml
  upgrade:
    needs: version
    runs-on: ubuntu-latest
    # The nodes run in network namespaces, which requires a privileged container.
    container: {image: "debian:12", options: --privileged}
    steps:
      - run: apt-get update && apt-get install -y ca-certificates curl git gcc make libicu72 zlib1g-dev
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: git config --global --add safe.directory "$PWD"
      - name: Upgrade a loaded cluster from the previous release
        run: |
          # Without an earlier tag, take the last commit that had another version.
          previous=$(git describe --tags --abbrev=0 --match 'v*' HEAD^) ||
            previous=$(git log -1 --format=%H -G '<VersionPrefix>' -- Directory.Build.props)^
          make upgrade FROM="$previous"
  interruptions:
    needs: version
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: make interruptions
      - if: failure()
        uses: actions/upload-artifact@v6
        with: {name: interruption-logs, path: "artifacts/test*", if-no-files-found: ignore}
  release:
    needs: [test, upgrade, interruptions]
    permissions:
      contents: write
      packages: write
    # Debian 12 has a glibc old enough for every system that jobnode supports.
    runs-on: ubuntu-latest
    container: debian:12
    defaults:
      run: {shell: bash}
    steps:
      - run: apt-get update && apt-get install -y ca-certificates curl git gcc make libicu72 zlib1g-dev gh skopeo jq
      - uses: actions/checkout@v7
      - uses: actions/setup-dotnet@v6
        with: {global-json-file: global.json}
      - run: git config --global --add safe.directory "$PWD"
      - run: >-
          make dist RELEASE="https://github.com/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
          IMAGE="ghcr.io/${GITHUB_REPOSITORY,,}"
      - name: Publish one image for both processors
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          # Merge the two OCI layouts, whose indexes each name one platform.
          image=artifacts/build/image
          for machine in amd64 arm64; do
            mkdir -p $image
            tar -xzf artifacts/dist/jobnode-image-$machine.tar.gz -C $image
            mv $image/index.json $image-$machine.json
          done
          type=application/vnd.oci.image.index.v1+json
          jq -s --arg type $type '{schemaVersion: 2, mediaType: $type, manifests: [.[].manifests[] | del(.annotations)]}' \
            $image-amd64.json $image-arm64.json >$image.json
          sum=$(sha256sum <$image.json | cut -d' ' -f1)
          cp $image.json "$image/blobs/sha256/$sum"
          jq -n --arg type $type --arg digest "sha256:$sum" --argjson size "$(stat -c %s $image.json)" \
            '{schemaVersion: 2, manifests: [{mediaType: $type, $digest, $size}]}' >$image/index.json

          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          skopeo copy --all oci:$image "docker://ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
      - run: gh release create "$GITHUB_REF_NAME" artifacts/dist/* --generate-notes
        env: {GH_TOKEN: "${{ github.token }}"}
      - name: Publish the .NET tool and client library
        env: {NUGET_API_KEY: "${{ secrets.NUGET_API_KEY }}"}
        if: env.NUGET_API_KEY != ''
        run: |
          # The package that names the others comes last: an installation fails while one of them is missing.
          for package in artifacts/dist/{JobNode.Client.*,jobnode.[a-z]*,jobnode.[0-9]*}.nupkg; do
            dotnet nuget push "$package" --source https://api.nuget.org/v3/index.json --api-key "$NUGET_API_KEY" --skip-duplicate
          done
