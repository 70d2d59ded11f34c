#!/usr/bin/env bash
# Packages a published binary as artifacts/jobnode-linux-x64.tar.gz, to be unpacked in /. Needs no tool of any one distribution.
# Leaves the files in artifacts/build/tree-amd64, for deb.sh. Usage: scripts/release/archive.sh [amd64|arm64] [DIRECTORY]
# A DIRECTORY takes the place of artifacts, for the binary and for the results.
set -euo pipefail
cd "$(dirname "$0")/../.."
artifacts=${2:-artifacts}
[ "$artifacts" != artifacts ] || bash scripts/require-published.sh

# Only the native binary can run here, so it generates the man page and completions for both architectures.
binary=$artifacts/jobnode
own=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
machine=${1:-$own}
tree=$artifacts/build/tree-$machine
archive=$artifacts/jobnode-linux-${machine/amd64/x64}.tar.gz
# For reproducible builds. A source archive has no history.
time=$(git log -1 --format=%ct 2>/dev/null || stat -c %Y CHANGELOG.md)

rm -rf "$tree"
umask 022
install -D -m 755 "$binary$([ "$machine" = "$own" ] || echo "-$machine")" "$tree/usr/bin/jobnode"
install -D -m 755 deploy/instance/ec2.sh "$tree/usr/lib/jobnode/ec2"
install -D -m 755 deploy/instance/ec2-backup.sh "$tree/usr/lib/jobnode/ec2-backup"
install -D -m 755 deploy/systemd/backup.sh "$tree/usr/lib/jobnode/backup"
install -D -m 644 -t "$tree/usr/lib/jobnode" deploy/systemd/{jobnode.env,gpu.conf}
install -D -m 644 -t "$tree/usr/lib/systemd/system" deploy/systemd/*.{service,timer}
install -D -m 644 deploy/systemd/sysusers.conf "$tree/usr/lib/sysusers.d/jobnode.conf"
install -D -m 644 deploy/systemd/tmpfiles.conf "$tree/usr/lib/tmpfiles.d/jobnode.conf"

install -d "$tree/usr/share/man/man1"
"$binary" man | gzip -9n >"$tree/usr/share/man/man1/jobnode.1.gz"
"$binary" completion bash | install -D -m 644 /dev/stdin "$tree/usr/share/bash-completion/completions/jobnode"
"$binary" completion zsh | install -D -m 644 /dev/stdin "$tree/usr/share/zsh/vendor-completions/_jobnode"
"$binary" completion fish | install -D -m 644 /dev/stdin "$tree/usr/share/fish/vendor_completions.d/jobnode.fish"

# The manual, with the pages that it links to, and the libraries that the examples import. It keeps the repository's layout
# and is not compressed, so that relative links and imports work.
{
    printf '%s\n' {README,ARCHITECTURE,CHANGELOG,CONTRIBUTING,SECURITY,THIRD-PARTY}.md LICENSE licenses/*.txt bench/RESULTS.md \
        docs/*.{md,png} examples/*.{cs,mjs,py,sh} clients/*.md clients/python/jobnode.py clients/javascript/jobnode.{mjs,d.mts} \
        deploy/grafana/jobnode.json deploy/prometheus/{prometheus,jobnode.rules}.yml deploy/helm/jobnode/values.yaml
    find src/JobNode src/JobNode.Client \( -name bin -o -name obj \) -prune -o -name README.md -print
} | while read -r file; do
    install -D -m 644 "$file" "$tree/usr/share/doc/jobnode/$file"
done
chmod 755 "$tree"/usr/share/doc/jobnode/examples/*.sh

# Archive files only: the directories already exist, and on some systems they are symlinks.
(cd "$tree" && find usr -type f | sort) | tar -C "$tree" --owner=0 --group=0 --mtime="@$time" -T - -c | gzip -n >"$archive"
echo "archive: $archive"
