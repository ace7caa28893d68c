#!/bin/sh
# Lets systemd forget the unit after the package is removed, and after a purge that it was enabled.
set -e
[ "$1" != purge ] || rm -f /etc/systemd/system/multi-user.target.wants/doozer-etcd.service
[ ! -d /run/systemd/system ] || systemctl daemon-reload
