#!/usr/bin/env bash
# Packages a published binary as artifacts/jobnode_VERSION_amd64.deb: the files of archive.sh, which it runs first, plus
# Debian's own. Usage: scripts/release/deb.sh [amd64|arm64] [DIRECTORY]
set -euo pipefail
cd "$(dirname "$0")/../.."
bash scripts/release/archive.sh "$@"

debian=${1:-$(dpkg --print-architecture)}
artifacts=${2:-artifacts}
version=$("$artifacts/jobnode" version | sed 's/jobnode \([^+]*\).*/\1/')
tree=$artifacts/build/tree-$debian
package=$artifacts/jobnode_${version}_$debian.deb
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || stat -c %Y CHANGELOG.md)
export SOURCE_DATE_EPOCH

# Remove stale packages, so that they cannot end up in a release.
rm -f "$artifacts"/jobnode_*_"$debian".deb
umask 022
install -D -m 644 deploy/systemd/jobnode.env "$tree/etc/jobnode/jobnode.env"
install -D -m 644 deploy/debian/lintian-overrides "$tree/usr/share/lintian/overrides/jobnode"
documents=$tree/usr/share/doc/jobnode
{
    cat LICENSE THIRD-PARTY.md
    echo "On Debian, the Apache License is in /usr/share/common-licenses/Apache-2.0."
} >"$documents/copyright"
gzip -9n >"$documents/changelog.gz" <<CHANGES
jobnode ($version) unstable; urgency=medium

  * See the project's CHANGELOG.md.

 -- The jobnode authors <jobnode@jobnode.invalid>  $(date -R -u -d "@$SOURCE_DATE_EPOCH")
CHANGES

install -d "$tree/DEBIAN"
install -m 755 deploy/debian/p* "$tree/DEBIAN/"
echo /etc/jobnode/jobnode.env >"$tree/DEBIAN/conffiles"
(cd "$tree" && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)
sed "s/@VERSION@/$version/; s/@MACHINE@/$debian/; s/@SIZE@/$(du -sk --apparent-size "$tree" | cut -f1)/" deploy/debian/control \
    >"$tree/DEBIAN/control"
# Level 1 takes a fifth of the time, and the package is only a tenth larger.
dpkg-deb --root-owner-group -z1 --build "$tree" "$package" >/dev/null
echo "deb: $package"
