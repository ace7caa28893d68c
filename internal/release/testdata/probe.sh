#!/bin/sh
# Writes the next number through both APIs as the user web, and scrapes all nodes as a monitor.
set -e
n=$(wc -l <written)
echo "$n" >>written
doozer -client-file web.client -t 60 put /web/n "$n" >/dev/null
etcdctl --endpoints "$(cat endpoints)" --user "$(cat login)" --cacert ca.pem --dial-timeout 1m --command-timeout 1m \
	put /web/n "$n" >/dev/null
curl -fsS --fail-early -u ":$(cat metrics-secret)" --cacert ca.pem 'https://10.0.0.[1-3]:8080/metrics' >metrics
[ "$(grep -c '^doozerd_quorum_members 2' metrics)" = 3 ]
