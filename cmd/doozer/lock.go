package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/ctl"
)

var lockVerb = verb{
	name: "lock", args: "<path> <command...>", min: 1, max: 1, runs: true, hasSession: true,
	brief: "run a command while holding a lock",
	help: `Waits for the lock, and runs the command while holding it. DOOZER_LOCK_TOKEN is
a fencing token, higher than any earlier holder's: the protected resource should
reject lower ones. The token is the revision of DOOZER_LOCK_FILE, so a
transaction can check the lock:

    $ doozer lock /locks/db sh -c 'doozer txn \
        "check $DOOZER_LOCK_FILE $DOOZER_LOCK_TOKEN" "set /db/state -1 up"'
    17

- The lock needs its own directory. Each waiter has a file there, and the oldest
  holds the lock. Waiters keep their places during an outage.
- A released lock passes on at once. If the holder dies or is partitioned, the
  lock passes on after lease + grace, by default 16 to 17 s, so commands do not
  overlap. See "doozer help doc/sessions.md#lock-failover".
- Exit status 75: the lock was lost, and the command was stopped. With -n, 76:
  another process has the lock; 127: no quorum.
- See also "doozer help commands".
`,
	setup: setupLocking,
}

// otherFileReported is the time after which explainWait looks for a file that is in the way.
const otherFileReported = 2 * time.Second

// explainWait prints a warning if the command still waits for a lock after some time, and the
// lock's directory has a file that belongs to no session: nothing deletes that. Call stop when the
// wait ends.
func (inv *invocation) explainWait(ctx context.Context, dir string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	later := time.AfterFunc(otherFileReported, func() {
		if file := inv.findOtherFile(ctx, dir); file != "" {
			inv.report("waiting until %s is deleted: a lock or an election needs a directory of its own", file)
		}
	})
	return func() {
		later.Stop()
		cancel()
	}
}

// findOtherFile returns a file in a directory that belongs to no session, or "".
func (inv *invocation) findOtherFile(ctx context.Context, dir string) string {
	for f, err := range inv.client.Walk(ctx, dir+"/*") {
		if err != nil {
			return ""
		}
		_, link, err := inv.client.Get(ctx, ctl.Links+f.Path)
		if err != nil || link != client.Missing {
			continue
		}
		if _, rev, err := inv.client.Get(ctx, f.Path); err == nil && rev == f.Rev { // it was not deleted with its link
			return f.Path
		}
	}
	return ""
}

func setupLocking(fs *flag.FlagSet) action {
	try := fs.Bool("n", false, "do not wait")
	return func(ctx context.Context, inv *invocation, args []string) error {
		if err := validate.Path(args[0], false); err != nil {
			return err
		}
		err := inv.connectForLock(ctx, !*try)
		if err != nil {
			return err
		}
		return inv.withLock(ctx, args, !*try, (*heldCommand).runCommand)
	}
}

// connectForLock dials the cluster. A process that waits keeps its session during an outage.
func (inv *invocation) connectForLock(ctx context.Context, wait bool) error {
	inv.persistent = wait
	return inv.connect(ctx, wait)
}

// withLock is runLocked in a new session.
func (inv *invocation) withLock(ctx context.Context, args []string, wait bool, run func(*heldCommand) error) error {
	return inv.withSession(ctx, wait, func(h *heldCommand) error { return h.runLocked(ctx, args, wait, run) })
}

// runLocked takes a lock, calls run while it holds that, and releases it. An election is a lock
// with a value, which is the second argument.
func (h *heldCommand) runLocked(
	ctx context.Context, args []string, wait bool, run func(*heldCommand) error,
) (err error) {
	var l *client.Lock
	dir, elects := args[0], len(args) > 1
	stop := h.inv.explainWait(ctx, dir)
	switch {
	case elects:
		l, err = campaign(ctx, h.inv.client.Election(dir), h.session, args[1], wait)
	case wait:
		l, err = h.session.Lock(ctx, dir)
	default:
		l, err = h.session.TryLock(ctx, dir)
	}
	stop()

	switch err = nameRequest(h.inv.verb.name+" "+dir, err); {
	case errors.Is(err, client.ErrLocked):
		if elects {
			err = fmt.Errorf("elect %s: another process is the leader", dir)
		}
		return exitError{exitLocked, err}
	case errors.Is(err, client.ErrNotDir):
		return fmt.Errorf("%w: there is a file, and a directory is needed", err)
	case err != nil:
		return err
	}

	err = h.delayExpiry(ctx, l)
	if err != nil {
		return err
	}

	h.env = append(h.env, fmt.Sprint("DOOZER_LOCK_TOKEN=", l.Token()), "DOOZER_LOCK_FILE="+l.Path())
	err = h.whileHeld(l, func() error { return run(h) })
	if l.Err() == nil { // otherwise it is lost
		ctx, cancel := h.inv.withQuorumLimit(context.WithoutCancel(h.life), h.inv.timeouts.closing, context.DeadlineExceeded)
		defer cancel()
		_ = l.Unlock(ctx) // after an error it ends with the session, which reports that
	}
	return err
}

// delayExpiry makes the next holder wait until the command is killed, if this one is cut off. It
// returns an error unless the lock is still held.
func (h *heldCommand) delayExpiry(ctx context.Context, l *client.Lock) error {
	err := h.session.DelayExpiry(ctx, h.inv.runner.Grace)
	switch {
	case l.Err() != nil:
		return exitError{exitLost, l.Err()}
	case errors.Is(err, client.ErrNoLockDelay):
		h.inv.warn("%s: doozer help doc/sessions.md#lock-delay", client.ErrNoLockDelay)
		return nil
	}
	return err
}

// campaign makes a session the leader. Without wait it returns client.ErrLocked if there is another
// leader, or if another candidate was faster.
func campaign(
	ctx context.Context, e *client.Election, s *client.Session, value string, wait bool,
) (*client.Lock, error) {
	if !wait {
		if now, err := e.Leader(ctx); err != nil || now.Token != 0 {
			return nil, cmp.Or(err, client.ErrLocked)
		}
		var stop context.CancelCauseFunc
		ctx, stop = context.WithCancelCause(ctx)
		defer stop(nil)
		go func() {
			for l, err := range e.Observe(ctx) {
				if err == nil && l.Token != 0 && lockOf(l.Path, s.Name()) == "" {
					stop(client.ErrLocked)
				}
			}
		}()
	}

	l, err := e.Campaign(ctx, s, []byte(value))
	switch {
	case err == nil:
		return l.Lock, nil
	case context.Cause(ctx) == client.ErrLocked:
		return nil, client.ErrLocked
	}
	return nil, err
}

var leaderVerb = verb{
	name: "leader", args: "<path>", min: 1, max: 1, cleansUpOnSignal: true, connects: true, formats: "json, raw",
	brief: "print an election's leader",
	help: `Prints "<token> <value>" of the leader from "doozer elect".

    $ doozer leader /job/leader
    27 10.0.0.1:9000

- -follow prints "0" while there is no leader.
- Values with control characters are quoted. -o raw prints the bare value. With
  -follow that is a line for each leader, and an empty line for none.
- A file without a session is not a candidate.
- Exit status 22: there is no leader.
`,
	setup: func(fs *flag.FlagSet) action {
		follow := fs.Bool("follow", false, "print each new leader")
		return func(ctx context.Context, inv *invocation, args []string) error {
			if err := inv.connect(ctx, *follow); err != nil {
				return err
			}
			e := inv.client.Election(args[0])
			if *follow {
				return inv.followLeader(ctx, e)
			}

			l, err := e.Leader(ctx)
			if err == nil {
				l, err = inv.verifyLeader(ctx, l)
			}
			if err == nil && l.Token == 0 {
				err = fmt.Errorf("%s has no leader: %w", args[0], client.ErrNoEnt)
			}
			if err != nil {
				return err
			}
			return inv.printLeader(l)
		}
	},
}

// verifyLeader returns l if its file belongs to a session, and otherwise no leader: the file of a
// real candidate always belongs to one.
func (inv *invocation) verifyLeader(ctx context.Context, l client.Leader) (client.Leader, error) {
	if l.Token == 0 {
		return l, nil
	}
	_, rev, err := inv.client.Stat(ctx, ctl.Links+l.Path)
	if err == nil && rev == client.Missing {
		l = client.Leader{}
	}
	return l, err
}

func (inv *invocation) followLeader(ctx context.Context, e *client.Election) error {
	if _, err := inv.presentRev(ctx); err != nil {
		return err
	}
	last := client.Leader{Token: -1}
	for l, err := range e.Observe(ctx) {
		if err == nil {
			err = inv.untilQuorum(ctx, func() (err error) {
				l, err = inv.verifyLeader(ctx, l)
				return err
			})
		}
		if err := inv.orInterrupted(err); err != nil {
			return err
		}
		if l.Token == last.Token && l.Path == last.Path {
			continue // another that was not elected
		}
		last = l
		if inv.format == inRaw {
			inv.printf("%s\n", cli.PrintableValue(strings.TrimSuffix(string(l.Value), "\n")))
		} else {
			inv.printLeader(l)
		}
		if err := inv.out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

func (inv *invocation) printLeader(l client.Leader) error {
	switch {
	case inv.format == inRaw:
		return inv.printf("%s", l.Value)
	case l.Token == 0:
		return inv.printField("rev", 0)
	}
	object := entry{Path: l.Path, Rev: &l.Token, Body: jsonlines.NewBody(l.Value)}
	return inv.printLine(object, "%d %s", l.Token, cli.PrintableValue(string(l.Value)))
}

var locksVerb = verb{
	name: "locks", args: "[glob]", max: 1, atRev: true, atNode: true, formats: "json",
	brief: "list locks and their holders",
	help: `Lists the locks and elections that match the glob, or all that you may read.

    $ doozer locks
    PATH       TOKEN  WAITING  SINCE  SESSION                     HOLDER
    /locks/db  27     2        1m3s   7NWSOX2WJ4UJQLMYLVKT3TBUHQ  job[311]@web7

- SINCE: how long ago the holder requested the lock, or "-" if unknown.
- To break a lock, end the holder's session, which deletes all its files:
  "doozer del /ctl/sess/<session> -1".
- -o json prints the whole queue, holder first.
`,
	run: printLocks,
}

// lock is a lock or an election, with the files of its queue in order.
type lock struct {
	Path  string   `json:"path"`
	Queue []holder `json:"queue"`
}

// holder is a session that has a lock, or waits for it.
type holder struct {
	Session string `json:"session"`
	Label   string `json:"label,omitempty"`
	Token   int64  `json:"token"`
	Since   string `json:"since,omitempty"` // when the holder asked for the lock
	jsonlines.Body

	at time.Time // the same as Since; zero if the cluster does not know it
}

func printLocks(ctx context.Context, inv *invocation, args []string) error {
	o, err := inv.readOwners(ctx)
	if err != nil {
		return err
	}
	locks, err := inv.readLocks(ctx, o, globArg(args))
	if err != nil {
		return err
	}

	if len(locks) == 0 && len(args) > 0 {
		_, err := inv.client.Search(ctx, client.Search{Glob: args[0], NoFiles: true}, inv.readOptions()...)
		if errors.Is(err, client.ErrPermission) {
			inv.warn("locks %s: %v", args[0], client.ErrPermission)
		}
	}

	t := inv.newTable("PATH", "TOKEN", "WAITING", "SINCE", "SESSION", "HOLDER")
	for _, l := range locks {
		first, ago := &l.Queue[0], "-"
		if !first.at.IsZero() {
			first.Since = first.at.UTC().Format(time.RFC3339)
			ago = max(0, time.Since(first.at)).Round(time.Second).String()
		}
		t.addRow(l, l.Path, first.Token, len(l.Queue)-1, ago, first.Session, cli.PrintableValue(first.Label))
	}
	t.print()
	return nil
}

// readLocks returns the locks that match a glob. A directory is a lock if its files have the names
// that the clients give to their places in a queue.
func (inv *invocation) readLocks(ctx context.Context, o *owners, glob string) (locks []lock, err error) {
	matches, err := validate.Glob(glob)
	if err != nil {
		return nil, err
	}

	seen := make(map[string]bool)
	for _, file := range o.files {
		dir := lockOf(file, o.links[file])
		if dir == "" || seen[dir] || !matches.Match(dir) {
			continue
		}
		seen[dir] = true

		queue, err := inv.readQueue(ctx, o, dir)
		if err != nil {
			return nil, err
		}
		if len(queue) > 0 {
			locks = append(locks, lock{dir, queue})
		}
	}
	return locks, nil
}

// lockOf returns the lock in whose queue the file of a session is, or "".
func lockOf(file, session string) string {
	if dir, name := path.Split(file); strings.HasPrefix(name, session+"-") {
		return strings.TrimSuffix(dir, "/")
	}
	return ""
}

// readQueue returns the queue of a lock, the holder first.
func (inv *invocation) readQueue(ctx context.Context, o *owners, dir string) (queue []holder, err error) {
	for f, err := range inv.client.Walk(ctx, dir+"/*", o.at...) {
		if err != nil {
			return nil, err
		}
		session := o.links[f.Path]
		if session == "" {
			continue
		}
		h := holder{Session: session, Label: o.known[session].Label, Token: f.Rev}
		h.at, _ = f.Origin()
		if string(f.Value) != session {
			h.Body = jsonlines.NewBody(f.Value)
		}
		queue = append(queue, h)
	}
	slices.SortFunc(queue, func(a, b holder) int { return cmp.Compare(a.Token, b.Token) })
	return queue, nil
}
