#!/bin/sh
# Ends the service when the package is removed, but not when it is upgraded. Debian keeps settings until a purge, and so it keeps
# whether the service is enabled: see remove.sh.
set -e
case "$1" in
remove) # Debian
	[ ! -d /run/systemd/system ] || deb-systemd-invoke stop doozer-etcd # if /usr/sbin/policy-rc.d allows it
	;;
0) # Red Hat
	[ ! -d /run/systemd/system ] || systemctl disable --now doozer-etcd
	;;
esac
