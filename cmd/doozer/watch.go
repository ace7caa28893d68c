package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/ctl"
)

var watchVerb = verb{
	name:             "watch",
	args:             "[glob]",
	max:              1,
	atRev:            true,
	cleansUpOnSignal: true,
	after:            "exec",
	waits:            true,
	formats:          "json, raw",
	brief:            "print changes as they happen",
	help: `Prints each change to a file that matches the glob, or to any file: a line
"<path> <rev> <set|del> <len>", then the new value and a newline.

    $ doozer watch '/config/**'
    /config/db/host 23 set 8
    10.0.0.7
    /config/db/port 24 del 0

    $ doozer watch /config/title -exec sh -c 'cat >title.txt'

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
- Exit status 4: changes may have been missed, because the history is gone, or
  the cluster was replaced.
`,
	setup: func(fs *flag.FlagSet) action {
		var w watching
		fs.BoolVar(&w.exec, "exec", false, "run the command that follows for each change")
		fs.BoolVar(&w.batch, "batch", false, "with -exec: run the command for many changes at once")
		fs.Var(limitFlag(&w.execTimeout), "exec-timeout", "the command is stopped, and fails, after this `time`")
		return w.run
	},
}

// watching has the flags of the verb watch.
type watching struct {
	exec, batch bool
	execTimeout time.Duration
}

func (o *watching) run(ctx context.Context, inv *invocation, args []string) error {
	switch {
	case o.exec && len(args) == 0:
		return usageError("usage: doozer watch <glob> -exec <command...>: which files? The glob comes before -exec ('/**': all)")
	case o.exec && len(inv.command) == 0:
		return usageError("usage: doozer watch <glob> -exec <command...>: which command?")
	case o.batch && !o.exec:
		return usageError("-batch goes with -exec")
	case o.execTimeout > 0 && !o.exec:
		return usageError("-exec-timeout goes with -exec")
	}
	hides := inv.hidesCtl(args)
	if hides {
		inv.report("leaving out the changes of the cluster itself, below %s (doozer watch '/**' prints all)", ctl.Dir)
	}
	w, err := inv.startWatch(ctx, globArg(args))
	if err != nil {
		return err
	}
	defer w.Close()
	inv.warnOfDirectory(ctx, args)

	h := hook{"-exec", o.execTimeout}
	for err == nil {
		switch {
		case o.batch:
			err = inv.execBatch(ctx, h, w)
		case o.exec:
			err = inv.execNext(ctx, h, w)
		default:
			err = inv.printNext(w, hides)
		}
	}
	if errors.Is(err, client.ErrOtherCluster) && globArg(args) == globArg(nil) {
		inv.report("this watch includes %s, so each recovery ends it; a watch of your own files, such as '/config/**', continues if nothing was lost",
			ctl.Dir)
	}
	return inv.orInterrupted(err)
}

// startWatch begins to watch at the revision of -r. Without -r it begins at the next change, as
// soon as there is a quorum.
func (inv *invocation) startWatch(ctx context.Context, glob string) (w *client.Watch, err error) {
	if inv.rev != nil && *inv.rev > 0 {
		return inv.client.Watch(ctx, glob, *inv.rev)
	}
	err = inv.untilQuorum(ctx, func() error {
		w, err = inv.client.Watch(ctx, glob, 0)
		return err
	})
	return w, err
}

// printNext prints the next change, unless it is one below /ctl and hidesCtl is true. It flushes
// the output if no other change is waiting.
func (inv *invocation) printNext(w *client.Watch, hidesCtl bool) error {
	ev, err := w.Next()
	if err != nil {
		return err
	}
	if !hidesCtl || !ctl.Contains(ev.Path) {
		err = inv.printEvent(ev)
	}
	if err != nil || w.Pending() {
		return err
	}
	return inv.out.Flush()
}

// execNext runs the command for the next change.
func (inv *invocation) execNext(ctx context.Context, h hook, w *client.Watch) error {
	ev, err := w.Next()
	if err != nil {
		return err
	}
	return inv.execFor(ctx, h, ev.Rev, ev.Value, "DOOZER_PATH="+ev.Path, "DOOZER_EVENT="+newChange(ev).Event)
}

// execBatch runs the command for all changes that are waiting.
func (inv *invocation) execBatch(ctx context.Context, h hook, w *client.Watch) error {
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
	return inv.execFor(ctx, h, evs[len(evs)-1].Rev, in.Bytes(), "DOOZER_EVENT=batch")
}

// execFor runs the command for the changes up to a revision.
func (inv *invocation) execFor(ctx context.Context, h hook, rev int64, in []byte, env ...string) error {
	env = append(env, fmt.Sprint("DOOZER_REV=", rev))
	if err := inv.runCommand(ctx, h, inv.command, env, bytes.NewReader(in)); err != nil {
		return fmt.Errorf("at revision %d: %w", rev, err)
	}
	return nil
}

// awaitChange waits until a file that matches a glob gets a wanted value, beginning at a revision.
func (inv *invocation) awaitChange(
	ctx context.Context,
	glob string,
	from int64,
	wanted func(value string) bool,
) (client.Event, error) {
	w, err := inv.client.Watch(ctx, glob, from)
	if err != nil {
		return client.Event{}, err
	}
	defer w.Close()
	for {
		if ev, err := w.Next(); err != nil || wanted(string(ev.Value)) {
			return ev, err
		}
	}
}

var waitVerb = verb{
	name:    "wait",
	args:    "[glob]",
	max:     1,
	atRev:   true,
	waits:   true,
	formats: "json, raw",
	brief:   "print the next change",
	help: `Like "doozer watch", but exits after one change. With -r, that can be a past
one.

    $ doozer wait -r 18 /leader
    /leader 18 set 5
    node1
`,
	run: waitForChange,
}

func waitForChange(ctx context.Context, inv *invocation, args []string) error {
	if inv.rev == nil {
		now, err := inv.presentRev(ctx)
		if err != nil {
			return err
		}
		inv.rev = new(now + 1)
	}
	inv.warnOfDirectory(ctx, args)
	ev, err := inv.client.Wait(ctx, globArg(args), *inv.rev)
	if err != nil {
		return err
	}
	return inv.printEvent(ev)
}
