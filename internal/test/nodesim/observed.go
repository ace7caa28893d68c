package nodesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/journal"
)

// observed is everything that the clients have seen in a run.
type observed struct {
	fast         bool // the fast mode was on, at least for a time
	changesMode  bool
	keepsWatches bool // see scenario.keepsWatches
	ops          []consistency.Op
	grants       []consistency.Grant
	permits      []consistency.Grant // of the semaphore
	heads        []head
	queues       []recoveredQueue
	records      []consistency.Record // of the watchers
	histories    []consistency.Record // of the nodes, after the last step
	counters     []*consistency.Counter
	counted      map[string]client.File // their files after the last step
	past         []pastRead
	rollbacks    []consistency.Rollback
	trees        map[string]tree // the load's files at the last revision, by the node or journal that has them
}

// takeOps moves the operations of the load to w.seen.
func (w *world) takeOps() { w.seen.ops = append(w.seen.ops, w.load.ops.Take()...) }

// collect ends all faults and the load. It then completes w.seen with the watchers' records, and
// with the last state of each node and journal.
func (w *world) collect() error {
	w.endPacketLoss()
	if err := cmp.Or(w.do(heal.on(w.layout.servers())), w.expectWhole()); err != nil {
		return fmt.Errorf("after the last step: %w", err)
	}
	w.load.stop()
	w.load.running.Wait()
	if w.layout.ledger {
		return w.closeLedger()
	}
	w.takeOps()
	w.seen.fast, w.seen.grants, w.seen.heads = w.modes.wasFast(), w.load.grants.Take(), w.load.heads.Take()
	w.seen.permits = w.load.permits.Take()

	call := w.now()
	last, err := w.write(consistency.Tree+"last", "last")
	if err != nil {
		return fmt.Errorf("the last write: %w", err)
	}
	if err := cmp.Or(w.collectRecords(last), w.collectHistories(last), w.collectTrees(last), w.readRollbacks()); err != nil {
		return err
	}
	if err := cmp.Or(w.expectEqualTrees(), w.collectCounters()); err != nil {
		return err
	}

	// With a last read of each file, a lost write makes the history of that file wrong.
	for file := range consistency.ByFile(w.seen.ops) {
		f := w.seen.trees["node a"][file]
		w.seen.ops = append(w.seen.ops, consistency.Op{
			Node: "a", Verb: consistency.Get, Path: file, Value: f.Value, At: f.Rev, Call: call, Returns: w.now(),
		})
	}
	return nil
}

// collectRecords takes the records of the watchers, when they have reached a revision.
func (w *world) collectRecords(rev int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), w.patience)
	defer cancel()
	for _, watcher := range w.load.watchers {
		records, err := watcher.TakeRecords(ctx, rev)
		if err != nil {
			return err
		}
		w.seen.records = append(w.seen.records, records...)
	}
	return nil
}

// collectTrees reads the load's files at a revision from each node, each journal and the backup.
func (w *world) collectTrees(rev int64) error {
	w.seen.trees = make(map[string]tree)
	for _, name := range w.layout.withNodes() {
		err := w.ask(w.hosts[name], func(ctx context.Context, c *client.Client) (err error) {
			w.seen.trees["node "+string(name)], err = readTree(ctx, c, consistency.Tree+"**", client.At(rev))
			return err
		})
		if err != nil {
			return fmt.Errorf("reading the last revision at %c: %w", name, err)
		}
	}

	for _, name := range w.layout.withJournals() + backupHost {
		err := w.eventually(func() (err error) {
			w.seen.trees["journal "+string(name)], err = w.hosts[name].readJournal(rev)
			return err
		})
		if err != nil {
			return fmt.Errorf("reading the last revision from the journal on %c: %w", name, err)
		}
	}
	return nil
}

// readJournal reads the load's files at a revision from the journal on a host.
func (h *host) readJournal(rev int64) (tree, error) {
	p := h.disk.Start()
	defer p.Kill()
	archive, err := journal.DiskOf(fsenv.With(context.Background(), p)).Read(journalDir)
	if err != nil {
		return nil, err
	}
	all, err := archive.At(rev, nil)
	if err != nil {
		return nil, err
	}

	files := make(tree)
	for file, f := range all.Files {
		if strings.HasPrefix(file, consistency.Tree) {
			files[file] = consistency.Change{Rev: f.Rev, Path: file, Value: string(f.Value)}
		}
	}
	return files, nil
}

// check returns an error that lists the promises which the observations break, or nil.
func (o *observed) check() error {
	kept, lost := consistency.RemoveLost(o.ops, o.rollbacks)
	wrong := slices.Concat(
		consistency.CheckLost(lost, 0),
		consistency.CheckComparisons(o.ops, o.rollbacks),
		consistency.CheckGrants(o.grants),
		consistency.CheckSemaphore(o.permits, semaphoreLimit),
		o.checkQueues(),
		o.checkWatches(kept),
		o.checkWatchEnds(),
		o.checkHistories(),
		checkPast(o.past, kept, o.rollbacks),
		o.checkTrees(),
		o.checkCounters(),
	)
	wrong = wrong[:min(len(wrong), 20)]

	const noLimit = 0 // so the speed of the machine cannot change the verdict
	if bad := consistency.CheckFiles(kept, noLimit); len(bad) > 0 {
		wrong.Add("%s is not linearizable:%s", bad[0].Path, lines(bad[0].Ops))
	}
	if len(wrong) == 0 {
		return nil
	}
	return errors.New(strings.Join(wrong, "\n"))
}

// lines returns the elements of a list, each in a new line.
func lines[T any](list []T) string {
	var text strings.Builder
	for _, element := range list {
		fmt.Fprint(&text, "\n\t", element)
	}
	return text.String()
}

// checkWatches finds gaps in the watches, and writes that they contradict. Only in the fast mode
// may a recovery drop a change that was reported.
func (o *observed) checkWatches(kept []consistency.Op) (wrong consistency.Problems) {
	records := slices.Concat(o.records, o.histories)
	for i, r := range records {
		records[i].Changes = slices.DeleteFunc(slices.Clone(r.Changes), func(c consistency.Change) bool {
			dropped := consistency.IsLost(o.rollbacks, c.Rev)
			if dropped && !o.fast {
				wrong.Add("%s received a change that was dropped: %+v", r.Name, c)
			}
			return dropped
		})
	}
	all, differ := consistency.CheckRecords(records)
	return slices.Concat(wrong, differ, consistency.CheckWrites(kept, records, all))
}

// checkTrees finds nodes and journals that have other files than the first node.
func (o *observed) checkTrees() (wrong consistency.Problems) {
	for _, owner := range slices.Sorted(maps.Keys(o.trees)) {
		if !maps.Equal(o.trees[owner], o.trees["node a"]) {
			wrong.Add("%s has other files at the last revision than node a", owner)
		}
	}
	return wrong
}
