#!/bin/sh
# Usage: boot.sh <folder> <cgroup> <package>...
#
# Installs the packages on a copy-on-write view of this machine, and boots systemd there. That
# systemd is process 1 of its namespaces, has no network except the loopback, and starts no services
# of the machine.
set -e
folder=$1 cgroup=$2
if [ -z "$INSIDE" ]; then
	echo 0 >"$cgroup/cgroup.procs"
	INSIDE=1 exec unshare --cgroup "$0" "$@"
fi
mount -t tmpfs tmpfs "$folder"
mkdir "$folder/changes" "$folder/work" "$folder/root"
mount -t overlay -o "lowerdir=/,upperdir=$folder/changes,workdir=$folder/work" overlay "$folder/root"
cd "$folder/root"
shift 2
mkdir packages
cp "$@" packages

rm -rf etc/systemd/system etc/systemd/system.conf.d usr/lib/systemd/system/*.wants usr/lib/systemd/system-generators
rm -f usr/sbin/policy-rc.d # in a container it forbids the scripts of packages to start services
mkdir -p etc/systemd/system sys proc run dev
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
for device in null zero full random urandom tty; do
	touch "dev/$device"
	mount --bind "/dev/$device" "dev/$device"
done
chroot . dpkg --no-triggers --force-confnew --recursive -i /packages

mkdir -p old
pivot_root . old
umount -l /old
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --unit=basic.target --log-target=null --show-status=false
