#!/bin/sh
# Ends the services when the package is removed, but not when it is upgraded. Debian keeps settings until a purge, and so it keeps
# whether the services are enabled: see remove.sh.
set -e
case "$1" in
remove) # Debian
	[ ! -d /run/systemd/system ] || deb-systemd-invoke stop doozerd doozer-backup doozer-journal # if /usr/sbin/policy-rc.d allows it
	;;
0) # Red Hat
	[ ! -d /run/systemd/system ] || systemctl disable --now doozerd doozer-backup doozer-journal
	# rpm deletes this file, since install.sh has written it.
	cmp -s /usr/share/doozer/doozerd.conf /etc/doozer/doozerd.conf || cp -p /etc/doozer/doozerd.conf /etc/doozer/doozerd.conf.rpmsave || :
	;;
esac
