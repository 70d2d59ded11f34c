#!/usr/bin/env bash
# Assembles the container image's root file system. Usage: deploy/image-tree.sh BINARY LIBRARIES FOLDER
# LIBRARIES is a directory with Debian's libc6, libssl3, libgcc-s1, libstdc++6 and zlib1g, or / for this machine's own.
set -euo pipefail

binary=${1:?usage: image-tree.sh BINARY LIBRARIES FOLDER}
libraries=${2:?usage: image-tree.sh BINARY LIBRARIES FOLDER}
tree=${3:?usage: image-tree.sh BINARY LIBRARIES FOLDER}

mkdir -p "$tree/etc/ssl/certs" "$tree/tmp" "$tree/data" "$tree/var/lib/jobnode-state"
install -D "$binary" "$tree/usr/bin/jobnode"
# The linked libraries, plus those loaded at run time for TLS and DNS.
needed=$(readelf -d "$binary" | sed -n 's/.*Shared library: \[\(.*\)\]/\1/p')
loader=$(readelf -l "$binary" | sed -n 's/.*interpreter: \(.*\)\]/\1/p')
for name in $needed libssl.so.3 libcrypto.so.3 libnss_dns.so.2 libnss_files.so.2 libresolv.so.2 libgcc_s.so.1 libz.so.1; do
    file=$(find "$libraries"/{usr/,}lib/*-linux-gnu -maxdepth 1 -name "$name" | head -n 1)
    [ -z "$file" ] || install -D "$file" "$tree/usr/lib/$(basename "$(dirname "$file")")/$name"
done
install -D "$(find "$libraries"/{usr/,}lib/*-linux-gnu -maxdepth 1 -name "$(basename "$loader")" | head -n 1)" "$tree$loader"
cp -L /etc/ssl/certs/ca-certificates.crt "$tree/etc/ssl/certs/"
echo 'hosts: files dns' >"$tree/etc/nsswitch.conf"
echo 'jobnode:x:65532:65532::/data:/sbin/nologin' >"$tree/etc/passwd"
echo 'jobnode:x:65532:' >"$tree/etc/group"
chmod 1777 "$tree/tmp"
chmod 700 "$tree/data"
