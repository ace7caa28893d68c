package coordination

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/proto"
)

// signalFlag returns the flag for the signal that stops a command: INT, SIGINT, int or 2.
func signalFlag(chosen *syscall.Signal) subcmd.WordFlag {
	signals := child.StopSignals()
	names := slices.Sorted(maps.Keys(signals))
	set := func(text string) error {
		for name, sig := range signals {
			if strings.TrimPrefix(strings.ToUpper(text), "SIG") == name || text == strconv.Itoa(int(sig)) {
				*chosen = sig
				return nil
			}
		}
		return fmt.Errorf("%.40q is not one of %s", text, strings.Join(names, ", "))
	}
	return subcmd.WordFlag{Parse: set, Words: names, ByDefault: "TERM"}
}

// addCommandFlags adds the flags of a verb that runs a command.
func addCommandFlags(fs *flag.FlagSet, inv *subcmd.Invocation) {
	fs.Var(subcmd.LimitFlag(&inv.Runner.Grace), "grace", "kill the command this `time` after -stop-signal")
	fs.Var(signalFlag(&inv.Runner.StopSignal), "stop-signal", "the `signal` that stops the command, as in INT")
}

// addSessionFlags adds the flags of a verb that runs a command while it has a session.
func addSessionFlags(fs *flag.FlagSet, inv *subcmd.Invocation) {
	addCommandFlags(fs, inv)
	fs.Func("lease", "the session's TTL, a `time` from 1 s to a day, instead of /ctl/lease",
		func(text string) error { return setLease(inv, text) })
}

func setLease(inv *subcmd.Invocation, text string) (err error) {
	if inv.Config.SessionLease, err = quantity.ParseSeconds(text); err != nil {
		return err
	}
	return proto.CheckSessionLease(inv.Config.SessionLease)
}
