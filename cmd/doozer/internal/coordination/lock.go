package coordination

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/owners"
)

// LockVerb is "doozer lock".
var LockVerb = subcmd.Verb{
	Name: "lock", Args: "<path> <command...>", Min: 1, Max: 1, Runs: true, GroupFlags: addSessionFlags,
	Complete: subcmd.ByPosition(subcmd.BarePath),
	Brief:    "run a command while holding a lock",
	Help: `Waits for the lock, and runs the command while holding it. DOOZER_LOCK_TOKEN is
a fencing token, higher than any earlier holder's: the protected resource should
reject lower ones. The token is the revision of DOOZER_LOCK_FILE, so a
transaction can check the lock:

    $ doozer lock /locks/db sh -c 'doozer txn \
        "check $DOOZER_LOCK_FILE $DOOZER_LOCK_TOKEN" "set /db/state -1 up"'
    17

- The lock needs its own directory. Each waiter has a file there, and the oldest
  holds the lock. Waiters keep their places during an outage.
- -holders 3 makes the lock a semaphore: the three oldest hold it, each with its
  own token. While it is in use, another number is refused with exit status 64.
  See "doozer help doc/lock-reference.md#rules-of-semaphores".
- A released lock passes on at once. If the holder dies or is partitioned, the
  lock passes on after lease + grace, by default 16 to 17 s, so commands do not
  overlap. See "doozer help doc/sessions.md#lock-failover".
- Exit status 75: the lock was lost, and the command was stopped. With -n, 76:
  another process has the lock; 64: a stray file blocks it; 127: no quorum.
- For a cron job on one of several machines, see
  "doozer help doc/guide-election.md#a-cron-job".
- See also "doozer help commands".
`,
	Setup: setupLocking,
}

// otherFileReported is the delay before explainWait looks for a stray file that blocks the lock.
const otherFileReported = 2 * time.Second

// explainWait prints a warning if the command still waits for a lock after some time, and the lock's
// directory has a file that belongs to no session, and so blocks the queue until it is deleted. Call
// stop when the wait ends.
func explainWait(ctx context.Context, inv *subcmd.Invocation, dir string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	later := time.AfterFunc(otherFileReported, func() {
		if file, link, _ := findOtherFile(ctx, inv, dir); link != "" {
			inv.Report("waiting until %s expires", file)
		} else if file != "" {
			inv.Report("waiting until %s is deleted: a lock or an election needs a directory of its own", file)
		}
	})
	return func() {
		later.Stop()
		cancel()
	}
}

// findOtherFile returns the oldest file in a directory that belongs to no session, or "". link is its TTL, as
// ctl.Links has it, or "".
func findOtherFile(ctx context.Context, inv *subcmd.Invocation, dir string) (file, link string, _ error) {
	results := inv.Client.ReadAll(ctx, []client.Read{
		{Search: client.Search{Glob: dir + "/*", NoValues: true}}, {Search: client.Search{Glob: ctl.Links + dir + "/*"}},
	})
	if err := cmp.Or(results[0].Err, results[1].Err); err != nil {
		return "", "", err
	}
	links := make(map[string]string)
	for _, f := range results[1].Files {
		links[ctl.Linked(f.Path)] = string(f.Value)
	}
	var oldest client.File
	for _, f := range results[0].Files {
		if ctl.SessionOfLink(links[f.Path]) == "" && (oldest.Path == "" || f.Rev < oldest.Rev) {
			oldest = f
		}
	}
	return oldest.Path, links[oldest.Path], nil
}

func setupLocking(fs *flag.FlagSet) subcmd.Action {
	try := fs.Bool("n", false, "do not wait")
	holders := 1
	fs.Func("holders", "allow this `number` of holders at a time (default 1)", func(text string) (err error) {
		if holders, err = strconv.Atoi(text); err != nil {
			return fmt.Errorf("%.40q is not a number from 1 to %d", text, ctl.MaxHolders)
		}
		return ctl.CheckHolders(int64(holders))
	})
	return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
		if err := validate.Path(args[0], false); err != nil {
			return err
		}
		err := connectForLock(ctx, inv, !*try)
		if err != nil {
			return err
		}
		return withLock(ctx, inv, contender{args, holders, !*try}, (*heldCommand).runCommand)
	}
}

// connectForLock dials the cluster. If wait is true, the client waits for the cluster, and its sessions
// survive an outage.
func connectForLock(ctx context.Context, inv *subcmd.Invocation, wait bool) error {
	inv.Config.Persistent = wait
	return inv.Connect(ctx, wait)
}

// contender describes this process's request to take a lock or a semaphore, or to join an election.
type contender struct {
	args    []string // the path, and the value in an election
	holders int
	waits   bool
}

// withLock creates a session, takes the lock or leadership that c describes, and calls run while holding
// it.
func withLock(ctx context.Context, inv *subcmd.Invocation, c contender, run func(*heldCommand) error) error {
	return withSession(ctx, inv, c.waits, func(h *heldCommand) error { return h.runLocked(ctx, c, run) })
}

// errOtherLeader ends "elect -n" if it cannot win at once.
var errOtherLeader = subcmd.ExitError{Status: subcmd.ExitLocked, Err: errors.New("another process is the leader")}

// checkNoLeader returns an error unless a new candidate would win the election in dir at once.
func checkNoLeader(ctx context.Context, inv *subcmd.Invocation, dir string) error {
	switch now, err := inv.Client.Election(dir).Leader(ctx); {
	case err != nil:
		return err
	case ctl.NewPlace(now.Path, now.Value, now.Token).Limit > 1:
		return client.ErrHoldersDiffer
	case now.Token != 0:
		return errOtherLeader
	}
	switch file, link, err := findOtherFile(ctx, inv, dir); {
	case err != nil || file == "":
		return err
	case ctl.IsStray(file, link):
		return subcmd.ExitError{Status: cli.ExitUsage, Err: errors.New(ctl.ObstacleText(file))}
	default:
		return subcmd.ExitError{Status: subcmd.ExitLocked, Err: fmt.Errorf("%s is in the way until it expires", file)}
	}
}

// campaign makes a session the leader. If wait is false, it fails as checkNoLeader does, also if another
// candidate was faster.
func campaign(
	ctx context.Context, inv *subcmd.Invocation, s *client.Session, dir, value string, wait bool,
) (*client.Lock, error) {
	e := inv.Client.Election(dir)
	if !wait {
		if err := checkNoLeader(ctx, inv, dir); err != nil {
			return nil, fmt.Errorf("elect %s: %w", dir, err)
		}
		var stop context.CancelCauseFunc
		ctx, stop = context.WithCancelCause(ctx)
		defer stop(nil)
		go func() {
			for l, err := range e.Observe(ctx) {
				if err == nil && l.Token != 0 && ctl.LockOf(l.Path, s.Name()) == "" {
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
		return nil, fmt.Errorf("elect %s: %w", dir, errOtherLeader)
	}
	return nil, err
}

// LeaderVerb is "doozer leader".
var LeaderVerb = subcmd.Verb{
	Name: "leader", Args: "<path>", Min: 1, Max: 1, CleansUpOnSignal: true, Connects: true, Formats: "json, raw",
	TakesDir: true,
	Brief:    "print an election's leader",
	Help: `Prints "<token> <value>" of the leader from "doozer elect".

    $ doozer leader /job/leader
    27 10.0.0.1:9000

- -follow prints "0" while there is no leader.
- Values with control characters are quoted. -o raw prints the bare value. With
  -follow that is a line for each leader, and an empty line for none.
- A file without a session is not a candidate.
- Exit status 22: there is no leader.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		follow := fs.Bool("follow", false, "print each new leader")
		return func(ctx context.Context, inv *subcmd.Invocation, args []string) error {
			if err := inv.Connect(ctx, *follow); err != nil {
				return err
			}
			e := inv.Client.Election(args[0])
			if *follow {
				return followLeader(ctx, inv, e)
			}

			l, err := e.Leader(ctx)
			if err == nil && l.Token == 0 {
				err = fmt.Errorf("%s has no leader: %w", args[0], client.ErrNoEnt)
			}
			if err != nil {
				return err
			}
			return printLeader(inv, l)
		}
	},
}

func followLeader(ctx context.Context, inv *subcmd.Invocation, e *client.Election) error {
	if _, err := inv.PresentRev(ctx); err != nil {
		return err
	}
	for l, err := range e.Observe(ctx) {
		if err := inv.OrInterrupted(err); err != nil {
			return err
		}
		if inv.Format == subcmd.InRaw {
			inv.Printf("%s\n", cli.PrintableValue(strings.TrimSuffix(string(l.Value), "\n")))
		} else {
			printLeader(inv, l)
		}
		if err := inv.Out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

func printLeader(inv *subcmd.Invocation, l client.Leader) error {
	switch {
	case inv.Format == subcmd.InRaw:
		return inv.Printf("%s", l.Value)
	case l.Token == 0:
		return inv.PrintField("rev", 0)
	}
	object := subcmd.Entry{Path: l.Path, Rev: &l.Token, Body: jsonlines.NewBody(l.Value)}
	return inv.PrintLine(object, "%d %s", l.Token, cli.PrintableValue(string(l.Value)))
}

// LocksVerb is "doozer locks".
var LocksVerb = subcmd.Verb{
	Name: "locks", Args: "[glob]", Max: 1, AtRev: true, AtNode: true, Formats: "json",
	Brief: "list locks and their holders",
	Help: `Lists the locks and elections that match the glob, or all that you may read.

    $ doozer locks
    PATH       TOKEN  WAITING  SINCE  SESSION                     HOLDER
    /locks/db  27     2        1m3s   7NWSOX2WJ4UJQLMYLVKT3TBUHQ  job[311]@web7

- SINCE: how long ago the holder requested the lock, or "-" if unknown.
- A semaphore has a row for each holder, which ends as in "(2 of 3)".
- A directory stands for all locks below it.
- A file without a session that blocks waiters has a row too. Delete that file,
  unless it expires: its holder may still be stopping.
- A holder whose session was ended keeps its row while it has time to stop. The
  row says when the lock passes on.
- To break a lock, end the holder's session: "doozer rm /ctl/sess/<session>".
  See "doozer help doc/lock-reference.md#end-a-session".
- -o json prints the whole queue, holders first. A semaphore also has "limit",
  and the number of its present holders in "held". A file that blocks the queue
  has an empty "session", and its path in "obstacle". The file of an ended
  session also has "stopping".
`,
	Run: printLocks,
}

// lock is the JSON of a lock or an election, with the files of its queue in order.
type lock struct {
	Path  string   `json:"path"`
	Queue []holder `json:"queue"`
	Limit int      `json:"limit,omitempty"` // a semaphore's maximum number of holders
	Held  int      `json:"held,omitempty"`  // a semaphore's current number of holders
}

// holder is a session that has a lock, or waits for it. Or it is a file that blocks the waiters.
type holder struct {
	Session  string `json:"session"`
	Obstacle string `json:"obstacle,omitempty"` // the path of the blocking file, if the entry has no session
	Stopping bool   `json:"stopping,omitempty"` // the file's session has ended, and its program has time to stop
	Label    string `json:"label,omitempty"`
	Token    int64  `json:"token"`
	Since    string `json:"since,omitempty"` // when the holder asked for the lock
	jsonlines.Body
}

func lockToJSON(l *owners.Lock) lock {
	object := lock{Path: l.Path}
	if l.Limit > 1 {
		object.Limit, object.Held = l.Limit, l.Front
	}
	for i, p := range l.Queue {
		h := holder{Session: p.Session, Label: p.Label, Token: p.Token, Stopping: p.IsStopping}
		if p.Role == owners.Obstacle || p.IsStopping { // A script must not take an ended session for the holder.
			h.Session, h.Obstacle = "", p.Path
		}
		if i < l.Front && !p.Since.IsZero() {
			h.Since = p.Since.UTC().Format(time.RFC3339)
		}
		if p.Publishes {
			h.Body = jsonlines.NewBody(p.Value)
		}
		object.Queue = append(object.Queue, h)
	}
	return object
}

// addLockRows adds a row for each holder and obstacle to a table, or one object to JSON.
func addLockRows(ctx context.Context, t *subcmd.Table, l *owners.Lock) {
	for i := range l.Queue {
		if p := &l.Queue[i]; p.IsStopping {
			p.Label = labelOfEnded(ctx, t.Inv, p)
		}
	}
	object, waiting := lockToJSON(l), l.Count(owners.Waiter)
	for i, p := range l.Queue {
		if p.Role == owners.Waiter || i > 0 && t.Inv.Format == subcmd.InJSON {
			continue
		}
		ago, label := "-", cli.PrintableValue(p.Label)
		if !p.Since.IsZero() {
			ago = max(0, time.Since(p.Since)).Round(time.Second).String()
		}
		switch {
		case p.Role == owners.Obstacle && p.Expires:
			label = p.Path + " is in the way until it expires"
		case p.Role == owners.Obstacle:
			label = p.Path + " is in the way"
		case l.Limit > 1:
			label = fmt.Sprintf("%s (%d of %d)", cmp.Or(label, "-"), i+1, l.Limit)
		}
		if p.IsStopping {
			label = cmp.Or(label, "-") + ": " + describeStop(ctx, t.Inv, p.Path)
		}
		t.AddRow(object, l.Path, p.Token, waiting, ago, p.Session, label)
	}
}

func printLocks(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	set, _, err := readOwners(ctx, inv)
	if err != nil {
		return err
	}
	glob := subcmd.ArgOr(args, 0, "/")
	if glob == "/" { // like any other directory with a final slash
		glob = "/**"
	}
	matches, err := validate.Glob(subcmd.GlobOf(glob))
	if err != nil {
		return err
	}
	locks, err := set.Locks(func(dir string) bool {
		return matches.Match(dir) || strings.HasPrefix(dir+"/", subcmd.DirPrefix(glob))
	})
	if err != nil {
		return err
	}
	if len(locks) == 0 && len(args) > 0 {
		search := client.Search{Glob: subcmd.GlobOf(glob), NoFiles: true}
		if _, err := inv.Client.Search(ctx, search, inv.ReadOptions()...); errors.Is(err, client.ErrPermission) {
			return fmt.Errorf("locks %s: %w", glob, client.ErrPermission)
		}
	}

	t := inv.NewTable("PATH", "TOKEN", "WAITING", "SINCE", "SESSION", "HOLDER")
	for i := range locks {
		addLockRows(ctx, t, &locks[i])
	}
	t.Print()
	return nil
}
