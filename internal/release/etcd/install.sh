#!/bin/sh
# Creates the user for the service, and restarts the service after an upgrade: it has no data, and its clients connect again.
# The upgrade does not wait for the restart, which needs an answer from the cluster.
set -e
! command -v systemd-sysusers >/dev/null || systemd-sysusers /usr/lib/sysusers.d/doozer-etcd.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload
if [ "$1" = configure ]; then # Debian
	[ ! -d /run/systemd/system ] || deb-systemd-invoke try-restart -- --no-block doozer-etcd # if /usr/sbin/policy-rc.d allows it
else
	[ ! -d /run/systemd/system ] || systemctl --no-block try-restart doozer-etcd
fi
