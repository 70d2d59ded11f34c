#!/usr/bin/env bash
# Builds a release in artifacts/dist: packages, archives and container images for Linux, archives for Windows and macOS, the .NET
# tool, the installer, the clients, the Helm chart, an SBOM and checksums. Usage: scripts/release/dist.sh
# Environment: RELEASE, the URL where it will be published. If unset, users must pass the URL to install.sh.
# IMAGE, the repository where the image will be published. If unset, users must set the chart's image.repository.
# ManualUrl, which make sets from MANUAL: the URL under which README.md and docs are. If unset, messages name relative paths.
set -euo pipefail
cd "$(dirname "$0")/../.."
bash scripts/require-published.sh

[ "$(uname -m)" = x86_64 ] || { echo "dist: a release can only be built on x86-64." >&2; exit 1; }
# All other binaries are built below.
if [ "$(cat artifacts/jobnode.manual 2>/dev/null)" != "${ManualUrl:-}" ]; then
    echo "dist: artifacts/jobnode was built with another URL for the manual. Run 'make dist MANUAL=${ManualUrl:-}'." >&2
    exit 1
fi
bash scripts/publish.sh artifacts/jobnode-arm64 linux-arm64
bash scripts/release/try-arm.sh artifacts/jobnode-arm64
bash scripts/release/deb.sh
bash scripts/release/deb.sh arm64
bash scripts/release/image.sh amd64
bash scripts/release/image.sh arm64

dist=artifacts/dist
rm -rf "$dist"
mkdir -p "$dist"
mv artifacts/jobnode_*.deb artifacts/jobnode-linux-*.tar.gz artifacts/jobnode-image-*.tar.gz "$dist/"
sed "s|@RELEASE@|${RELEASE:-}|" deploy/install.sh >"$dist/install.sh"
bash scripts/release/portable.sh "$dist"
bash scripts/release/tool.sh "$dist" linux-x64 artifacts/jobnode
bash scripts/release/tool.sh "$dist" linux-arm64 artifacts/jobnode-arm64
bash scripts/release/clients.sh "$dist"
dotnet pack src/JobNode.Client -c Release -o "$dist" -v quiet --nologo

# A packaged chart is a plain archive of its folder, so this needs no Helm.
version=$(artifacts/jobnode version | sed 's/jobnode \([^+]*\).*/\1/')
chart=artifacts/build/chart
rm -rf "$chart"
cp -r deploy/helm "$chart"
sed -i "s|^  repository: jobnode$|  repository: ${IMAGE:-jobnode}|" "$chart/jobnode/values.yaml"
tar -C "$chart" --sort=name --owner=0 --group=0 -czf "$dist/jobnode-chart-$version.tgz" jobnode

cyclonedx=artifacts/tools/dotnet-CycloneDX
[ -x "$cyclonedx" ] || dotnet tool install CycloneDX --version 6.3.1 --tool-path artifacts/tools >/dev/null
"$cyclonedx" src/JobNode/JobNode.csproj --output "$dist" --filename jobnode.cdx.json --output-format Json \
    --exclude-dev --set-version "$version" >/dev/null

(cd "$dist" && sha256sum -- * >SHA256SUMS)
ls -l "$dist"
cat <<'TEXT'

dist: the release is in artifacts/dist. Serve this directory at RELEASE, and other machines can install it:

  curl -fsSL $RELEASE/install.sh | sh -s $RELEASE

TEXT
