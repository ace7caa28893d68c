#!/usr/bin/env bash
# Writes COMMIT.tar.gz with the data that the programs of a release store. README.md describes the archive.
#
# Usage: make.sh PROGRAMS COMMIT [FOUNDER]
#
# PROGRAMS/COMMIT has doozerd, doozer and doozer-backup of that release. With FOUNDER, nodes of that
# earlier release begin the cluster, so it keeps their format.
set -euo pipefail
commits='e4814d0e 98bc8ec3 41324522 d319c6ce 43ab01a8 9b232274 92cf512d 9ae40641 fdcf7369 395a9b8f 4b841eec cbf65115 3b9b7f62'
programs=$1 commit=$2 founder=${3:-$2}
archive=$PWD/$commit${3:+-from-$3}.tar.gz
addrs=(127.0.0.1:7191 127.0.0.1:7192 127.0.0.1:7193)
peers=${addrs[0]},${addrs[1]},${addrs[2]}
export PATH=$programs/$commit:$PATH DOOZER_URI=$peers DOOZER_RWSECRET=the-secret-of-the-stored-clusters
work=$(mktemp -d)
cd "$work"
trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT

# since reports whether the founder is this release, or a later one.
since() { [[ $commits == *$1*$founder* || $1 == "$founder" ]]; }
put() { printf %b "$2" | doozer set "${@:3}" "$1" -1; }
await() { for _ in {1..300}; do "$@" && return; sleep 0.2; done; return 1; }
members() { [ "$(doozer -t 2 walk '/ctl/node/*/writable' | grep -c true)" = 3 ]; }
journals() { [ "$(doozer get /ctl/recovery/journals | tail -n +2 | wc -w)" -ge 3 ]; }
has_snapshots() { [ "$(find backup -name '*.snap' | wc -l)" -ge 2 ]; }
saved() { doozer-backup export -d "$1" | grep -q "$2"; }

# start runs node $2 of the release $1. Nodes of the first release have no journal, and those of the
# second one do not start its writer.
start() {
	local flags=(-l "${addrs[$2]}" -a "$peers" -members 3 -w false)
	[ "$1" = e4814d0e ] || { mkdir -p "n$2" && flags+=(-recover "$work/n$2"); }
	"$programs/$1/doozerd" "${flags[@]}" &
	nodes[$2]=$!
	[ "$1" != 98bc8ec3 ] || { doozer-backup run -member -fsync 100ms -a "${addrs[$2]}" -d "n$2" & writers[$2]=$!; }
}
start_all() { for i in 0 1 2; do start "$1" $i; done; await members; }
stop_all() { kill "${nodes[@]}" "${writers[@]}"; wait "${nodes[@]}" "${writers[@]}" || true; }
flush() {
	put /app/last "$1"
	await saved backup "$1"
	[ "$commit" = e4814d0e ] || for i in 0 1 2; do await saved n$i "$1"; done
}

nodes=() writers=()
start_all "$founder"
[ "$founder" = "$commit" ] || for i in 0 1 2; do
	kill "${nodes[i]}" && wait "${nodes[i]}"
	start "$commit" $i
	await members
done
[ "$commit" = e4814d0e ] || await journals
doozer-backup run -d backup -snapshot-age 1s &
backup=$!
flush begun

put /app/port 1
put /app/port 22
put /app/empty ''
put /app/binary '\x00\xff\n'
put /app/gone 1
doozer del /app/gone -1
doozer txn 'set /app/pair/a 0 A' 'set /app/pair/b 0 B'
if since 98bc8ec3; then
	echo the-secret-of-the-user-deploy | doozer user add -secret - deploy write '/app/**'
	DOOZER_RWSECRET='' DOOZER_USER=deploy:the-secret-of-the-user-deploy put /app/größe:80 large
	put /app/flag on -ttl 8000h
fi
if since 41324522; then
	doozer user add @web read '/web/**'
	doozer user join @web deploy
	put /ctl/quota/app 10kB
fi
if since 9ae40641; then
	doozer put -m 'a reason' /app/reasoned yes
	doozer txn 'set /old/a 0 A' 'set /old/sub/b 0 B'
	doozer mv -m 'a move' /old /new
	servers=()
	for i in 1 2 3; do
		doozer register /services/web/$i 10.0.0.$i:80 sleep 600 &
		servers+=($!)
		await doozer stat /services/web/$i
	done
	doozer drain -m 'new disk' web/1
	! since 395a9b8f || doozer drain -m 'new kernel' -host 10.0.0.2
	! since 4b841eec || doozer drain -m 'new rack' -host 10.0.0.1
	kill "${servers[@]}"
	wait "${servers[@]}" || true
fi
if since 3b9b7f62; then
	doozer user add @audit monitor read '/**'
	echo the-secret-of-the-user-ann | doozer user add -secret - ann @web
	doozer user rule @web write '/web/jobs/**'
	doozer user join @audit ann
	# A server with a warning, and then one that inherits the drain of its host.
	doozer register -check 'echo disk at 81%; exit 1' -check-warn 1 -meta zone=eu db/a 10.0.0.4:80 sleep 600 &
	servers=($!)
	await doozer stat /services/db/a
	doozer drain -f -m 'new fan' -host 10.0.0.4
	doozer register db/b 10.0.0.4:81 sleep 600 &
	servers+=($!)
	await doozer stat /ctl/drained/services/db/b
	kill "${servers[@]}"
	wait "${servers[@]}" || true
fi
if [ "$founder" = 395a9b8f ]; then # Later nodes refuse these writes, but have to replay them.
	DOOZER_RWSECRET='' DOOZER_USER=deploy:the-secret-of-the-user-deploy put /ctl/drained/app/a "$(printf %020000d 0)"
	put /ctl/raised-max-bytes/x 1
	put /ctl/link/ctl/recovery/durable 'for 8000h0m0s'
fi
flush written
await has_snapshots

# After a power cut, the journals continue with the record of a recovered cluster.
if [ "$commit" != e4814d0e ]; then
	kill -KILL "${nodes[@]}" "${writers[@]}"
	wait "${nodes[@]}" "${writers[@]}" || true
	start_all "$commit"
fi
await put /app/port 333
flush ended

doozer-backup snapshot -o snapshot
doozer export /app export.jsonl
doozer-backup export snapshot '/app/**' >backup-export.jsonl
if since 3b9b7f62; then
	doozer export -exclude pair /app excluding.jsonl
	doozer export -exclude pair /app excluding
fi
[ "$commit" != d319c6ce ] || "$programs/$commit/mirror" "$peers" saved-copy
kill $backup && wait $backup
stop_all
tar -c --exclude reserve --exclude status.json --owner 0 --group 0 --sort name . | gzip -9n >"$archive"
