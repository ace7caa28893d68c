#!/bin/sh
# Lets systemd forget the units after the package is removed. If Debian purges it, the settings that install.sh has written are
# removed, too, and that services were enabled.
set -e
if [ "$1" = purge ]; then
	# The secrets from "doozerd join" go as well. ca.pem is public, and tells join whose data is left.
	rm -f /etc/doozer/doozerd.conf /etc/doozer/ca.key /etc/doozer/client
	for name in doozerd doozer-backup; do rm -f "/etc/systemd/system/multi-user.target.wants/$name.service"; done
fi
[ ! -d /run/systemd/system ] || systemctl daemon-reload
