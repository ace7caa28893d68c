package nodesim

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// Histories and journals lack the renewals of sessions, so a node that starts from its journal has
// to get them in another way. This file has sessions that outlive all faults of a run, and the
// checks that the whole trees are equal in the end.

// lastingSessions is how many such sessions the load has.
const lastingSessions = 6

func lastingSession(i int) string { return fmt.Sprint("lasting-", i) }

// createLastingSessions creates sessions with the longest lease.
func (w *world) createLastingSessions() error {
	txn := new(client.Txn)
	for i := range lastingSessions {
		txn.Set(ctl.Sessions+"/"+lastingSession(i), client.Clobber, nil)
		txn.Set(ctl.SessionLease(lastingSession(i)), client.Clobber, ctl.FormatLifetime(24*time.Hour))
	}
	return w.administer(func(ctx context.Context, c *client.Client) error {
		_, err := c.Commit(ctx, txn)
		return err
	})
}

// renewLastingSessions renews them until ctx ends, some often and some seldom. So no later renewal
// hides a wrong file.
func (w *world) renewLastingSessions(ctx context.Context) {
	draws := rand.New(rand.NewPCG(w.seed, lastingSessions))
	for wait.Sleep(ctx, pace) {
		_ = w.renew(ctx, draws.IntN(1+draws.IntN(lastingSessions))) // any outcome is right
	}
}

// renew renews one of the lasting sessions.
func (w *world) renew(ctx context.Context, session int) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	path := ctl.Sessions + "/" + lastingSession(session)
	_, err := w.admin.Commit(ctx,
		new(client.Txn).Check(path, client.Clobber).Set(path, client.Clobber, fmt.Append(nil, w.now())))
	return err
}

// renewOften makes more renewals than the history of a node has changes.
func (w *world) renewOften() error {
	for i := range 2 * w.layout.nodeConfig('a').History {
		if err := w.eventually(func() error { return w.renew(context.Background(), i%lastingSessions) }); err != nil {
			return err
		}
	}
	return nil
}

// wholeTree has all that a tree knows of each file, by path.
type wholeTree map[string]store.File

// expectEqualTrees expects that all nodes have the same files, with those below /ctl. So do the
// journals and the backup, except for the renewals, of which they must have none.
func (w *world) expectEqualTrees() error {
	var rev int64
	var want wholeTree
	err := w.eventually(func() (err error) { // a node can still copy the tree, and then lacks rev
		if rev, err = w.write("/sim/compared", ""); err == nil {
			want, err = w.compareNodes(rev)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := w.eventually(func() error { return w.compareOutcomes(rev) }); err != nil {
		return err
	}

	for _, name := range w.layout.withJournals() + backupHost {
		err := w.eventually(func() error {
			return w.hosts[name].withJournal(func(_ journal.Disk, a *journal.Archive) error {
				return compareJournal(a, rev, want)
			})
		})
		if err != nil {
			return fmt.Errorf("the journal on %c: %w", name, err)
		}
	}
	return nil
}

// compareNodes returns the tree of a recent revision, if it is the same at all nodes.
func (w *world) compareNodes(rev int64) (first wholeTree, err error) {
	for _, name := range w.layout.withNodes() {
		files := make(wholeTree)
		err := w.ask(w.hosts[name], func(ctx context.Context, c *client.Client) error {
			for f, err := range c.Walk(ctx, "/**", client.At(rev)) {
				if err != nil {
					return err
				}
				files[f.Path] = store.File{
					Value: f.Value, Rev: f.Rev, Fields: f.Fields, Created: f.Created, Writes: f.Writes,
				}
			}
			if first == nil {
				first = files
			}
			return first.compare(files, false)
		})
		if err != nil {
			return nil, fmt.Errorf("the whole tree of %c: %w", name, err)
		}
	}
	return first, nil
}

// compareJournal returns an error if a journal has a renewal, or another tree than the nodes.
func compareJournal(a *journal.Archive, rev int64, want wholeTree) error {
	t, err := a.At(rev, nil)
	if err != nil {
		return err
	}
	for r, err := range a.Records(a.First()+1, math.MaxInt64) {
		if err != nil { // a gap, or the end of a segment that a power cut has torn
			continue
		}
		if c := r.Changes[0]; len(r.Changes) == 1 && store.IsSession(c.Path) && c.Writes > 1 {
			return fmt.Errorf("it has the renewal of revision %d", r.Rev)
		}
	}
	return want.compare(t.Files, true)
}

// compare returns an error that names a file which differs in another tree. If that may lack
// renewals, only the creation of each session counts.
func (t wholeTree) compare(other wholeTree, lacksRenewals bool) error {
	describe := func(path string, f store.File) string {
		if lacksRenewals && store.IsSession(path) {
			f = store.File{Created: f.Created}
		}
		return fmt.Sprintf("revision %d, write %d since %d, %q, %q", f.Rev, f.Writes, f.Created, f.Fields, f.Value)
	}
	for _, path := range slices.AppendSeq(slices.Sorted(maps.Keys(t)), maps.Keys(other)) {
		if got, want := describe(path, other[path]), describe(path, t[path]); got != want {
			return fmt.Errorf("%s has %.200s; want %.200s", path, got, want)
		}
	}
	return nil
}
