package coordination

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/ctl"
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
  See "doozer help doc/sessions.md#semaphores".
- A released lock passes on at once. If the holder dies or is partitioned, the
  lock passes on after lease + grace, by default 16 to 17 s, so commands do not
  overlap. See "doozer help doc/sessions.md#lock-failover".
- Exit status 75: the lock was lost, and the command was stopped. With -n, 76:
  another process has the lock; 127: no quorum.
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
		if file, expires := findOtherFile(ctx, inv, dir); expires {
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

// findOtherFile returns a file in a directory that belongs to no session, or "". expires reports whether the
// file has a TTL, as the place of a revoked session has.
func findOtherFile(ctx context.Context, inv *subcmd.Invocation, dir string) (file string, expires bool) {
	for f, err := range inv.Client.Walk(ctx, dir+"/*") {
		if err != nil {
			return "", false
		}
		if ctl.NewPlace(f.Path, f.Value, f.Rev).Limit > 1 { // a place in a semaphore is no stray file
			continue
		}
		link, rev, err := inv.Client.Get(ctx, ctl.Links+f.Path)
		_, hasTTL := ctl.ParseLifetime(string(link))
		if err != nil || rev != client.Missing && !hasTTL {
			continue
		}
		// Read the file again: its entry in ctl.Links, which names its session, may be missing only
		// because both were just deleted.
		if _, rev, err := inv.Client.Get(ctx, f.Path); err == nil && rev == f.Rev {
			return f.Path, hasTTL
		}
	}
	return "", false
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

// campaign makes a session the leader. If wait is false, it returns client.ErrLocked if there is another
// leader, if a file without a session is in the way, or if another candidate was faster.
func campaign(
	ctx context.Context, inv *subcmd.Invocation, s *client.Session, dir, value string, wait bool,
) (*client.Lock, error) {
	e := inv.Client.Election(dir)
	if !wait {
		now, err := e.Leader(ctx)
		if err == nil && ctl.NewPlace(now.Path, now.Value, now.Token).Limit > 1 {
			return nil, client.ErrHoldersDiffer
		}
		if err != nil || now.Token != 0 {
			return nil, cmp.Or(err, client.ErrLocked)
		}
		if other, _ := findOtherFile(ctx, inv, dir); other != "" {
			return nil, client.ErrLocked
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
		return nil, client.ErrLocked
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
- To break a lock, end the holder's session: "doozer rm /ctl/sess/<session>".
  See "doozer help doc/sessions.md#end-a-session".
- -o json prints the whole queue, holders first. A semaphore also has "limit",
  and the number of its present holders in "held". A file that blocks the queue
  has an empty "session", and its path in "obstacle".
`,
	Run: printLocks,
}

// lock is a lock or an election, with the files of its queue in order.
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
	Label    string `json:"label,omitempty"`
	Token    int64  `json:"token"`
	Since    string `json:"since,omitempty"` // when the holder asked for the lock
	jsonlines.Body

	at      time.Time // the same as Since; zero if the cluster does not know it
	place   ctl.Place
	expires bool // the blocking file has a TTL
}

// newLock returns the lock with a queue that is not empty.
func newLock(dir string, queue []holder) lock {
	l := lock{Path: dir, Queue: queue}
	if limit := queue[0].place.Limit; limit > 1 {
		places := make([]ctl.Place, len(queue))
		for i, h := range queue {
			places[i] = h.place
		}
		l.Limit, l.Held = limit, ctl.CountHolders(places)
	}
	for i, h := range l.holders() {
		if !h.at.IsZero() {
			queue[i].Since = h.at.UTC().Format(time.RFC3339)
		}
	}
	return l
}

func (l lock) holders() []holder { return l.Queue[:max(l.Held, 1)] }

// addRows adds a row for each holder to a table, or one object to JSON.
func (l lock) addRows(t *subcmd.Table) {
	rows := slices.Clone(l.holders())
	waiting := 0
	for _, h := range l.Queue[len(rows):] {
		if h.Obstacle != "" {
			rows = append(rows, h)
		} else {
			waiting++
		}
	}

	for i, h := range rows {
		ago, label := "-", cli.PrintableValue(h.Label)
		if !h.at.IsZero() {
			ago = max(0, time.Since(h.at)).Round(time.Second).String()
		}
		if h.expires {
			label = h.Obstacle + " is in the way until it expires"
		} else if h.Obstacle != "" {
			label = h.Obstacle + " is in the way"
		} else if l.Limit > 1 {
			label = fmt.Sprintf("%s (%d of %d)", cmp.Or(label, "-"), i+1, l.Limit)
		}
		if i == 0 || t.Inv.Format != subcmd.InJSON {
			t.AddRow(l, l.Path, h.Token, waiting, ago, h.Session, label)
		}
	}
}

func printLocks(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	o, err := readOwners(ctx, inv)
	if err != nil {
		return err
	}
	glob := subcmd.ArgOr(args, 0, "/")
	if glob == "/" { // like any other directory with a final slash
		glob = "/**"
	}
	locks, err := readLocks(ctx, inv, o, glob)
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
	for _, l := range locks {
		l.addRows(t)
	}
	t.Print()
	return nil
}

// readLocks returns the locks that match a glob. A directory is a lock if its files have the names
// that the clients give to their places in a queue.
func readLocks(ctx context.Context, inv *subcmd.Invocation, o *owners, glob string) (locks []lock, err error) {
	matches, err := validate.Glob(subcmd.GlobOf(glob))
	if err != nil {
		return nil, err
	}

	seen := make(map[string]bool)
	for _, file := range o.files {
		dir := ctl.LockOf(file, o.links[file])
		if dir == "" || seen[dir] || !matches.Match(dir) && !strings.HasPrefix(dir+"/", subcmd.DirPrefix(glob)) {
			continue
		}
		seen[dir] = true

		queue, err := readQueue(ctx, inv, o, dir)
		if err != nil {
			return nil, err
		}
		if len(queue) > 0 {
			locks = append(locks, newLock(dir, queue))
		}
	}
	return locks, nil
}

// readQueue returns the queue of a lock, the holder first. It includes files without a session if they
// block a waiter.
func readQueue(ctx context.Context, inv *subcmd.Invocation, o *owners, dir string) (queue []holder, err error) {
	for f, err := range inv.Client.Walk(ctx, dir+"/*", o.At...) {
		if err != nil {
			return nil, err
		}
		session := o.links[f.Path]
		h := holder{Session: session, Token: f.Rev, place: ctl.NewPlace(f.Path, f.Value, f.Rev)}
		h.at, _ = f.Origin()
		if session == "" {
			h.Obstacle, h.expires = f.Path, o.hasTTL[f.Path]
			queue = append(queue, h)
			continue
		}
		h.Label = o.describe(session).Label
		if string(f.Value) != session && h.place.Limit == 1 {
			// A process on a node holds the lock ctl.Roll on behalf of an operator, whom the value names.
			if dir == ctl.Roll {
				h.Label = string(f.Value) + " through " + h.Label
			}
			h.Body = jsonlines.NewBody(f.Value)
		}
		queue = append(queue, h)
	}
	slices.SortFunc(queue, func(a, b holder) int { return cmp.Compare(a.Token, b.Token) })
	for len(queue) > 0 && queue[len(queue)-1].Obstacle != "" {
		queue = queue[:len(queue)-1]
	}
	return queue, nil
}
