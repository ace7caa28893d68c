#!/bin/sh
# Creates the user for the services and the folder for the journal, and lets systemd load the units.
set -e
# Only the first installation writes the settings. So an upgrade changes nothing that a node does.
# Debian passes "configure" and the version before, Red Hat the number of installed versions.
case "$1 $2" in
"configure " | "1 ")
	[ -e /etc/doozer/doozerd.conf ] || install -D -m 644 /usr/share/doozer/doozerd.conf /etc/doozer/doozerd.conf
	;;
esac
! command -v systemd-sysusers >/dev/null || systemd-sysusers /usr/lib/sysusers.d/doozer.conf
! command -v systemd-tmpfiles >/dev/null || systemd-tmpfiles --create /usr/lib/tmpfiles.d/doozer.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload
