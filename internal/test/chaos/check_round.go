package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// checkRound checks everything that the clients have seen, while the load pauses. The cluster is
// whole. A majority of the hosts knew at least the revision known when the cluster began to start
// again.
func (c *campaign) checkRound(ctx context.Context, known int64) (res result, err error) {
	c.checking.Lock()
	defer c.checking.Unlock()
	last, err := c.writeLast(ctx)
	if err != nil {
		return res, fmt.Errorf("%w: %w", errViolated, err)
	}
	ops := c.ops.Take()
	reads, wrong, err := c.compareTrees(ctx, consistency.ByFile(ops))
	if err != nil {
		return res, fmt.Errorf("%w: %w", errViolated, err)
	}
	for _, m := range c.mirrors {
		wrong = append(wrong, c.awaitMirror(ctx, m)...)
	}
	list, err := c.newRollbacks(ctx)
	if err != nil {
		return res, fmt.Errorf("%w: %w", errViolated, err)
	}
	c.rollbacks = append(c.rollbacks, list...)
	ops = append(ops, reads...)
	for i := range ops {
		ops[i].Durable = ops[i].Durable || !c.fast
	}
	kept, lost := consistency.RemoveLost(ops, c.rollbacks)
	grants := c.takeGrants()
	wrong = slices.Concat(wrong, consistency.CheckLost(lost, known), consistency.CheckComparisons(ops, c.rollbacks),
		c.checkWatchers(ctx, kept, last), c.ended.Take(), consistency.CheckGrants(grants), c.findProblems(),
		c.checkCounters(ctx), c.checkSamples(ctx, len(list) > 0))

	res = result{recoveries: len(list), lost: len(lost), grants: len(grants)}
	for _, o := range ops {
		res.countOp(o)
	}
	c.keys.RetireAll()
	bad := consistency.CheckFiles(kept, consistency.Undecided)
	return res, errors.Join(c.reportWrong(wrong, bad), c.deleteFiles(ctx))
}

// writeLast writes a file through the client of each watcher: clients that lived through all faults
// must still work. It returns the revision of the last write, which the watchers then wait for.
func (c *campaign) writeLast(ctx context.Context) (rev int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for i, w := range c.watchers {
		if rev, err = w.One.Set(ctx, consistency.Tree+"last", client.Clobber, fmt.Append(nil, i)); err != nil {
			return 0, fmt.Errorf("a last write: %w", err)
		}
	}
	return rev, nil
}

// checkWatchers checks what the watchers have received up to the last write.
func (c *campaign) checkWatchers(ctx context.Context, kept []consistency.Op, last int64) (wrong consistency.Problems) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	var records []consistency.Record
	undone := func(ch consistency.Change) bool { return consistency.IsLost(c.rollbacks, ch.Rev) }
	for _, w := range c.watchers {
		list, err := w.TakeRecords(ctx, last)
		if err != nil {
			wrong = append(wrong, err.Error())
		}
		for i := range list {
			list[i].Changes = slices.DeleteFunc(list[i].Changes, undone)
		}
		records = append(records, list...)
	}
	all, differ := consistency.CheckRecords(records)
	return slices.Concat(wrong, differ, consistency.CheckWrites(kept, records, all))
}

// compareTrees compares the trees of all nodes, at one revision. It returns a read of each file of
// the load at each node, for the history.
func (c *campaign) compareTrees(
	ctx context.Context, paths map[string][]consistency.Op,
) (reads []consistency.Op, wrong consistency.Problems, err error) {
	var rev int64
	call := c.now()
	err = c.hosts[0].ask(ctx, patience, func(ctx context.Context, one *client.Client) (err error) {
		rev, err = one.Rev(ctx)
		return err
	})

	var first, files map[string]consistency.Change
	for i, h := range c.hosts {
		if err == nil {
			files, err = h.readFiles(ctx, "/**", client.At(rev))
		}
		if err != nil {
			return nil, nil, fmt.Errorf("reading the tree: %w", err)
		}

		if i == 0 {
			first = files
		}
		wrong = append(wrong, differingFiles(h.String(), first, files)...)
		for path := range paths {
			reads = append(reads, consistency.Op{
				Client: c.workers + i, Node: h.address(), Verb: consistency.Get, Path: path,
				Value: files[path].Value, At: files[path].Rev, Call: call, Returns: c.now(),
			})
		}
	}
	return reads, wrong, nil
}

// differingFiles compares the tree of a host with that of the first one.
func differingFiles[V comparable](name string, want, got map[string]V) (wrong consistency.Problems) {
	for path := range want {
		if v, ok := got[path]; !ok || v != want[path] {
			wrong.Add("%s is not the same at %s as at host A", path, name)
		}
	}
	for path := range got {
		if _, ok := want[path]; !ok {
			wrong.Add("%s is at %s, and not at host A", path, name)
		}
	}
	return wrong
}

// readFiles reads the files that match a glob.
func (h *host) readFiles(
	ctx context.Context, glob string, at ...client.ReadOption,
) (map[string]consistency.Change, error) {
	files := make(map[string]consistency.Change)
	return files, h.ask(ctx, patience, func(ctx context.Context, one *client.Client) error {
		for f, err := range one.Walk(ctx, glob, at...) {
			if err != nil {
				return err
			}
			files[f.Path] = consistency.Change{Rev: f.Rev, Path: f.Path, Value: string(f.Value)}
		}
		return nil
	})
}

// awaitMirror waits until a mirror is the same as the tree. It reads the tree again if they differ
// for long, since a write of unknown outcome can still happen.
func (c *campaign) awaitMirror(ctx context.Context, m *client.Mirror) (wrong consistency.Problems) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		want, err := c.hosts[0].readFiles(ctx, consistency.Tree+"**")
		if err != nil {
			return append(wrong, err.Error())
		}

		for range 50 {
			if err := m.Err(); err != nil {
				return []string{fmt.Sprintf("a mirror ended: %v", err)}
			}
			got := make(map[string]consistency.Change)
			for f := range m.All() {
				got[f.Path] = consistency.Change{Rev: f.Rev, Path: f.Path, Value: string(f.Value)}
			}
			if wrong = differingFiles("a mirror", want, got); len(wrong) == 0 {
				return nil
			}
			if !wait.Sleep(ctx, 10*time.Millisecond) {
				return wrong
			}
		}
	}
}

// newRollbacks returns the rollbacks that the tree lists, except those of earlier rounds.
func (c *campaign) newRollbacks(ctx context.Context) (list []consistency.Rollback, err error) {
	err = c.hosts[0].ask(ctx, patience, func(ctx context.Context, one *client.Client) error {
		text, _, err := one.Get(ctx, ctl.Lost)
		if err != nil {
			return err
		}
		list, err = consistency.ParseRollbacks(string(text))
		return err
	})
	return slices.DeleteFunc(list, func(r consistency.Rollback) bool { return slices.Contains(c.rollbacks, r) }), err
}

// deleteFiles deletes the files of the load, so that the tree does not grow.
func (c *campaign) deleteFiles(ctx context.Context) error {
	files, err := c.hosts[0].readFiles(ctx, consistency.Tree+"**")
	if err != nil {
		return err
	}

	return c.hosts[0].ask(ctx, patience, func(ctx context.Context, one *client.Client) error {
		for paths := range slices.Chunk(slices.Collect(maps.Keys(files)), client.MostSteps) {
			t := new(client.Txn)
			for _, path := range paths {
				t.Del(path, client.Clobber)
			}
			if _, err := one.Commit(ctx, t); err != nil {
				return fmt.Errorf("deleting the files of the load: %w", err)
			}
		}
		return nil
	})
}

// reportWrong returns an error that lists what is wrong. It saves the histories that are not
// linearizable, as text, and as a page that shows how much of them could be put in order.
func (c *campaign) reportWrong(wrong consistency.Problems, bad []consistency.Verdict) error {
	var errs []error
	for i, v := range bad {
		what := "not linearizable"
		if v.Result == porcupine.Unknown {
			what = "not decided in time"
		}
		wrong.Add("%s: %s", v.Path, what)
		var text []byte
		for _, o := range v.Ops {
			text = fmt.Appendln(text, o)
		}
		name := filepath.Join(c.dir, fmt.Sprintf("history-%d", i))
		errs = append(errs, os.WriteFile(name+".txt", text, 0o644),
			porcupine.VisualizePath(consistency.Model, v.Info, name+".html"))
	}
	return errors.Join(append(errs, violation(wrong))...)
}

// knownToMajorities returns the revision that every majority of the hosts knows, given the latest
// one that each knows.
func knownToMajorities(known []int64) int64 {
	return slices.Sorted(slices.Values(known))[len(known)/2]
}
