# These functions let one shell stand in for the machines of a page. Each machine is a directory in
# $HOME, which is named after its address.
# shellcheck shell=bash

machine=10.0.0.1

sudo() { "$@"; }

ssh() {
	local machine=$1
	shift
	"$@"
}

doozerd() {
	case " $* " in
	*" -dir "*) ;;
	" join "*-advertise* | " join "*-backup* | " cluster-file "*) set -- "$@" -dir "$machine" ;;
	" join "*) set -- "$@" -dir "$machine" -advertise "$machine" ;;
	esac
	command doozerd "$@"
}

# start_nodes starts each node that does not run, and waits until the first members have their slots. It
# links ~/admin to the first node's client file.
start_nodes() {
	local conf all=(~/*/doozerd.conf)
	for conf in "${all[@]}"; do
		test -e "$conf.log" || command doozerd -config "$conf" >"$conf.log" 2>&1 &
	done
	for conf in "${all[@]}"; do
		until grep -qs 'doozerd serves' "$conf.log"; do sleep 0.1; done
	done
	ln -sf "${all[0]%/*}/client" ~/admin
	until test "$(doozer members 2>&1 | grep -cE 'yes +yes')" -ge "$(sed -n 's/^members *= *//p' "${all[0]}")"; do
		sleep 0.1
	done
}
