#!/bin/sh
# Writes one file after the other as the user web, and prints the names of the acknowledged ones. It
# ends at any error except a full store.
n=0
while sleep 0.3; do
	n=$((n + 1))
	if said=$(doozer -client-file web.client -t 60 put "/web/load/$n" "$n" 2>&1); then
		echo "$n"
	else
		echo "$said" | grep 'over quota' >/dev/null || { echo "$said" >&2 && exit 1; }
	fi
done
