#!/usr/bin/env bash
# Builds a release in artifacts/dist: packages, archives and container images for x86-64 and 64-bit Arm, the installer, the
# clients, an SBOM and checksums. Usage: scripts/dist.sh
# Environment: RELEASE, the URL where it will be published. If unset, users must pass the URL to install.sh.
set -euo pipefail
cd "$(dirname "$0")/.."

[ "$(uname -m)" = x86_64 ] || { echo "dist: a release can only be built on x86-64." >&2; exit 1; }
bash scripts/publish.sh artifacts/jobnode-arm64 linux-arm64
bash scripts/try-arm.sh artifacts/jobnode-arm64
bash scripts/deb.sh
bash scripts/deb.sh arm64
bash scripts/image.sh amd64
bash scripts/image.sh arm64

dist=artifacts/dist
rm -rf "$dist"
mkdir -p "$dist"
mv artifacts/jobnode_*.deb artifacts/jobnode-linux-*.tar.gz artifacts/jobnode-image-*.tar.gz "$dist/"
sed "s|@RELEASE@|${RELEASE:-}|" deploy/install.sh >"$dist/install.sh"
bash scripts/clients.sh "$dist"

cyclonedx=artifacts/tools/dotnet-CycloneDX
[ -x "$cyclonedx" ] || dotnet tool install CycloneDX --version 6.3.1 --tool-path artifacts/tools >/dev/null
"$cyclonedx" src/JobNode/JobNode.csproj --output "$dist" --filename jobnode.cdx.json --output-format Json \
    --exclude-dev --set-version "$(artifacts/jobnode version | sed 's/jobnode \([^+]*\).*/\1/')" >/dev/null

(cd "$dist" && sha256sum -- * >SHA256SUMS)
ls -l "$dist"
cat <<'TEXT'

dist: the release is in artifacts/dist. Serve this directory at RELEASE, and other machines can install it:

  curl -fsSL $RELEASE/install.sh | sh -s $RELEASE

TEXT
