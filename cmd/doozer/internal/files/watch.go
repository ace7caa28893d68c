package files

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/ctl"
)

// WatchVerb is "doozer watch".
var WatchVerb = subcmd.Verb{
	Name:             "watch",
	Args:             "[glob]",
	Max:              1,
	AtRev:            true,
	CleansUpOnSignal: true,
	After:            "exec",
	Waits:            true,
	Formats:          "json, raw",
	Brief:            "print changes as they happen",
	Help: `Prints each change to a file that matches the glob, or to any file: a line
"<path> <rev> <set|del> <len>", then the new value and a newline.

    $ doozer watch '/config/**'
    /config/db/host 23 set 8
    10.0.0.7
    /config/db/port 24 del 0

    $ doozer watch /config/title -exec sh -c 'cat >title.txt'

- A path stands for itself and all files below it, even if there are none yet.
- -o json adds "event", "time" and "by" (the author) to the fields of get.
- The watch runs until interrupted, until -t, or until the output is closed.
- To keep watching through a power cut, give a glob that leaves out /ctl. A
  watch without a glob includes /ctl, though a terminal hides those changes.
- -exec <command...> comes last, and runs for each change in turn. The command
  gets the value on standard input, and DOOZER_PATH, DOOZER_REV and
  DOOZER_EVENT. If the command fails, doozer exits with the same status, or with
  124 after -exec-timeout.
- With -batch, the command gets all pending changes as JSON. DOOZER_REV is the
  last revision, and DOOZER_EVENT is "batch".
- Exit status 4: changes may have been missed, because the history is gone, the
  cluster was replaced, or your permissions for these files have changed.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var w watching
		fs.BoolVar(&w.exec, "exec", false, "run the command that follows for each change")
		fs.BoolVar(&w.batch, "batch", false, "with -exec: run the command for many changes at once")
		fs.Var(subcmd.LimitFlag(&w.execTimeout), "exec-timeout", "the command is stopped, and fails, after this `time`")
		return w.run
	},
}

// watching has the flags of the verb watch.
type watching struct {
	exec, batch bool
	execTimeout time.Duration
}

func (o *watching) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	switch {
	case o.exec && len(args) == 0:
		return subcmd.UsageError("usage: doozer watch <glob> -exec <command...>: which files? The glob comes before -exec ('/**': all)")
	case o.exec && len(inv.Command) == 0:
		return subcmd.UsageError("usage: doozer watch <glob> -exec <command...>: which command?")
	case o.batch && !o.exec:
		return subcmd.UsageError("-batch needs -exec")
	case o.execTimeout > 0 && !o.exec:
		return subcmd.UsageError("-exec-timeout needs -exec")
	}
	hides := hidesCtl(inv, args)
	if hides {
		inv.Report("leaving out the changes of the cluster itself, below %s (doozer watch '/**' prints all)", ctl.Dir)
	}
	w, err := startWatch(ctx, inv, subcmd.GlobArg(args))
	if err != nil {
		return err
	}
	defer w.Close()

	h := subcmd.Hook{Flag: "-exec", Limit: o.execTimeout}
	for err == nil {
		switch {
		case o.batch:
			err = execBatch(ctx, inv, h, w)
		case o.exec:
			err = execNext(ctx, inv, h, w)
		default:
			err = printNext(inv, w, hides)
		}
	}
	if errors.Is(err, client.ErrOtherCluster) && subcmd.GlobArg(args) == subcmd.GlobArg(nil) {
		inv.Report("this watch includes %s, so each recovery ends it; a watch of your own files, such as '/config/**', continues if nothing was lost",
			ctl.Dir)
	}
	return inv.OrInterrupted(err)
}

// startWatch begins to watch at the revision of -r. Without -r it begins at the next change, as
// soon as there is a quorum.
func startWatch(ctx context.Context, inv *subcmd.Invocation, glob string) (w *client.Watch, err error) {
	if inv.Rev != nil && *inv.Rev > 0 {
		return inv.Client.Watch(ctx, glob, *inv.Rev)
	}
	err = inv.UntilQuorum(ctx, func() error {
		w, err = inv.Client.Watch(ctx, glob, 0)
		return err
	})
	return w, err
}

// printNext prints the next change, unless it is one below /ctl and hidesCtl is true. It flushes
// the output if no other change is waiting.
func printNext(inv *subcmd.Invocation, w *client.Watch, hidesCtl bool) error {
	ev, err := w.Next()
	if err != nil {
		return err
	}
	if !hidesCtl || !ctl.Contains(ev.Path) {
		err = printEvent(inv, ev)
	}
	if err != nil || w.Pending() {
		return err
	}
	return inv.Out.Flush()
}

// execNext runs the command for the next change.
func execNext(ctx context.Context, inv *subcmd.Invocation, h subcmd.Hook, w *client.Watch) error {
	ev, err := w.Next()
	if err != nil {
		return err
	}
	return execFor(ctx, inv, h, ev.Rev, ev.Value, "DOOZER_PATH="+ev.Path, "DOOZER_EVENT="+newChange(ev).Event)
}

// execBatch runs the command for all changes that are waiting.
func execBatch(ctx context.Context, inv *subcmd.Invocation, h subcmd.Hook, w *client.Watch) error {
	evs, err := w.NextBatch(nil)
	if err != nil {
		return err
	}
	var in bytes.Buffer
	enc := jsonlines.NewEncoder(&in)
	for _, ev := range evs {
		if err := enc.Encode(newChange(ev)); err != nil {
			return err
		}
	}
	return execFor(ctx, inv, h, evs[len(evs)-1].Rev, in.Bytes(), "DOOZER_EVENT=batch")
}

// execFor runs the command for the changes up to a revision.
func execFor(ctx context.Context, inv *subcmd.Invocation, h subcmd.Hook, rev int64, in []byte, env ...string) error {
	env = append(env, fmt.Sprint("DOOZER_REV=", rev))
	if err := inv.RunCommand(ctx, h, inv.Command, env, bytes.NewReader(in)); err != nil {
		return fmt.Errorf("at revision %d: %w", rev, err)
	}
	return nil
}

// WaitVerb is "doozer wait".
var WaitVerb = subcmd.Verb{
	Name:    "wait",
	Args:    "[glob]",
	Max:     1,
	AtRev:   true,
	Waits:   true,
	Formats: "json, raw",
	Brief:   "print the next change",
	Help: `Like "doozer watch", but exits after one change. With -r, that can be a past
one.

    $ doozer wait -r 18 /leader
    /leader 18 set 5
    node1
`,
	Run: waitForChange,
}

func waitForChange(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	if inv.Rev == nil {
		now, err := inv.PresentRev(ctx)
		if err != nil {
			return err
		}
		inv.Rev = new(now + 1)
	}
	ev, err := inv.Client.Wait(ctx, subcmd.GlobArg(args), *inv.Rev)
	if err != nil {
		return err
	}
	return printEvent(inv, ev)
}
