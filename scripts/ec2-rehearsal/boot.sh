#!/usr/bin/env bash
# Boots systemd as PID 1 of the current namespaces. Usage: boot.sh TREE
set -euo pipefail
mount -t proc proc "$1/proc"
mount -t sysfs -o ro sysfs "$1/sys"
mount -t cgroup2 cgroup2 "$1/sys/fs/cgroup"
mount -t tmpfs tmpfs "$1/run"
mount -t tmpfs tmpfs "$1/dev"
for device in null zero full random urandom tty; do
    touch "$1/dev/$device"
    mount --bind "/dev/$device" "$1/dev/$device"
done
mkdir "$1/dev/shm" "$1/dev/pts"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$1/dev/pts"
ln -s pts/ptmx "$1/dev/ptmx"
cd "$1"
mkdir -p .old
pivot_root . .old
umount --lazy /.old
# Not multi-user.target, which would start the services of this machine.
exec env -i container=rehearsal /lib/systemd/systemd --unit=basic.target
