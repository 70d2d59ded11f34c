#!/usr/bin/env bash
# Packages a published binary as artifacts/jobnode_VERSION_amd64.deb, and for other Linux distributions as
# artifacts/jobnode-linux-x64.tar.gz, to be unpacked in /. Usage: scripts/deb.sh [amd64|arm64]
set -euo pipefail
cd "$(dirname "$0")/.."

# Only the native binary can run here, so it generates the version, man page and completions for both architectures.
binary=artifacts/jobnode
version=$("$binary" version | sed 's/jobnode \([^+]*\).*/\1/')
own=$(dpkg --print-architecture)
debian=${1:-$own}
linux=${debian/amd64/x64}
tree=artifacts/build/deb-$debian
package=artifacts/jobnode_${version}_$debian.deb
# For reproducible builds.
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH

# Remove stale packages, so that they cannot end up in a release.
rm -rf "$tree" artifacts/jobnode_*_"$debian".deb
umask 022
install -D -m 755 "$binary$([ "$debian" = "$own" ] || echo "-$debian")" "$tree/usr/bin/jobnode"
install -D -m 755 deploy/ec2.sh "$tree/usr/lib/jobnode/ec2"
install -D -m 644 deploy/systemd/jobnode.env "$tree/usr/lib/jobnode/jobnode.env"
install -D -m 644 deploy/systemd/jobnode.service "$tree/usr/lib/systemd/system/jobnode.service"
install -D -m 644 deploy/systemd/sysusers.conf "$tree/usr/lib/sysusers.d/jobnode.conf"
install -D -m 644 deploy/systemd/tmpfiles.conf "$tree/usr/lib/tmpfiles.d/jobnode.conf"

install -d "$tree/usr/share/man/man1"
"$binary" man | gzip -9n >"$tree/usr/share/man/man1/jobnode.1.gz"
"$binary" completion bash | install -D -m 644 /dev/stdin "$tree/usr/share/bash-completion/completions/jobnode"
"$binary" completion zsh | install -D -m 644 /dev/stdin "$tree/usr/share/zsh/vendor-completions/_jobnode"
"$binary" completion fish | install -D -m 644 /dev/stdin "$tree/usr/share/fish/vendor_completions.d/jobnode.fish"

# Archive files only: the directories already exist, and on some systems they are symlinks.
(cd "$tree" && find usr -type f | sort) |
    tar -C "$tree" --owner=0 --group=0 --mtime="@$SOURCE_DATE_EPOCH" -T - -c |
    gzip -n >"artifacts/jobnode-linux-$linux.tar.gz"

install -D -m 644 deploy/systemd/jobnode.env "$tree/etc/jobnode/jobnode.env"
install -D -m 644 deploy/debian/lintian-overrides "$tree/usr/share/lintian/overrides/jobnode"
documents=$tree/usr/share/doc/jobnode
install -D -m 644 README.md "$documents/README.md"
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
echo "deb: $package and artifacts/jobnode-linux-$linux.tar.gz"
