package keyspace

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// This file serves watches from revisions that the feed does not cover. A watch that ends as
// "compacted" does harm: etcd's Barrier.Wait, for one, then passes a barrier that is held. So it
// ends only if neither the history of any node nor the keys themselves show what has changed.

// needsCluster reports whether only the cluster can say how a watch continues from a revision. It
// can if the feed lacks changes from there on. It also has to if that revision is after the latest
// change, and before the feed began: a recovery may have dropped changes that the client has seen.
// The caller holds feed.mu.
func (f *feed) needsCluster(next int64) bool {
	next = max(next, NoChange+1) // the first change is later
	return next <= f.floor || next > f.floor+1 && next <= f.began
}

// readOlder sends the changes that the feed does not keep. Then the watch continues with those of
// the feed.
func (w *watch) readOlder() {
	f := w.feed
	weight := int64(min(f.memory.runCount(), maxOlder))
	if f.older.Acquire(w.ctx, weight) != nil {
		return
	}

	defer f.older.Release(weight)
	f.mu.Lock()
	next, floor, until := w.next, f.floor, max(f.rev, f.began)
	if next > floor { // no key has changed between the floor and the beginning of the feed
		until = max(f.began, next-1)
	}
	f.mu.Unlock()
	err := w.sendOlder(next, floor, until)
	if w.ctx.Err() != nil { // the stream ends, and its client continues the watch unless that was canceled
		return
	}
	if err != nil {
		last := canceled(err)
		if errors.Is(err, client.ErrTooLate) {
			first, ok := client.FirstKept(err)
			if !ok {
				first = until + 1
			}
			last = &pb.WatchResponse{CompactRevision: first}
		}
		_ = w.endWith(last) // if that fails, the stream has ended
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	w.next, w.reading = until+1, false
	w.queue()
}

// sendOlder sends the changes from one revision to another, from the history or else from the keys.
// floor is that of the feed. It waits while the cluster does not serve.
func (w *watch) sendOlder(from, floor, to int64) error {
	for {
		next, err := w.sendPast(from, to)
		if next <= NoChange+1 && errors.Is(err, client.ErrTooLate) {
			next, err = w.sendFromFirstKey(next, to, err)
		}
		if next == from && errors.Is(err, client.ErrTooLate) {
			err = w.sendByKeys(from, floor, err)
		}
		if from = next; !IsTemporary(err) || w.ended.Load() || !wait.Sleep(w.ctx, feedRetry) {
			return err
		}
	}
}

// sendFromFirstKey is sendPast for a client that has seen no change. Its revision is in no history,
// which has answered with the error late. But if no key had changed when the directory got its
// deletion mark, the history from there on has all changes. An empty directory at any other
// revision is no proof, because keys that were deleted before the mark leave no trace.
func (w *watch) sendFromFirstKey(from, to int64, late error) (next int64, err error) {
	var then client.State
	mark, err := w.gateway.Latest(w.ctx).file(ctl.DeletionMark(string(w.Dir))) // users with rules may not
	if err == nil && mark.Created > 0 {
		then, err = w.asOf(w.ctx, mark.Created).State()
	}
	switch {
	case IsTemporary(err):
		return from, err
	case then.Changed != NoChange:
		return from, late
	}
	if next, err = w.sendPast(mark.Created, to); next == mark.Created {
		next = from
	}
	return next, err
}

// sendByKeys sends the changes from a revision on, which the history has refused with the error
// late. It returns late if the keys do not prove what they are, or if the user may not read the
// proof.
func (w *watch) sendByKeys(from, floor int64, late error) error {
	if from != floor && errors.Is(late, client.ErrOtherCluster) {
		return late
	}
	changes, ok, err := w.provenChanges(w.Latest(w.ctx), from, floor)
	switch {
	case err != nil && !errors.Is(err, client.ErrPermission):
		return err
	case !ok:
		return late
	}
	return w.sendChanges(changes)
}

// provenChanges is changesByKeys, unless the client may have seen a change that the cluster lacks.
func (w *watch) provenChanges(v *View, from, floor int64) (changes []*change, ok bool, err error) {
	if floor == NoChange && from > NoChange+1 { // the client may have seen keys from before the mark
		mark, err := w.gateway.Latest(w.ctx).file(ctl.DeletionMark(string(w.Dir)))
		if err != nil || mark.Created == 0 || mark.Created >= from {
			return nil, false, err
		}
	}
	if from != floor { // that is a change which the cluster has, so the client has seen none that was dropped
		if kept, err := v.keptAllSince(from, floor); !kept || from > floor {
			return nil, kept, err
		}
	}
	return w.changesByKeys(v, from)
}

// sendPast sends the changes from one revision to another, as the cluster has them. next is the
// first revision whose changes it has not sent.
func (w *watch) sendPast(from, to int64) (next int64, err error) {
	next = from
	var changes []*change
	size := 0
	glob := w.Dir.Glob(w.keys)
	if len(glob) > store.MaxPath {
		glob = w.Dir.all()
	}
	for ev, err := range w.Client.PastChanges(w.ctx, glob, from, to) {
		if err != nil || w.ended.Load() {
			return next, err
		}
		if c := w.Dir.newChange(&ev); c != nil && w.keys.Contains(c.key) && w.wants(c) {
			changes, size = append(changes, c), size+c.cost
		}
		if !ev.More && size > maxAnswer {
			if err := w.sendChanges(changes); err != nil {
				return next, err
			}
			changes, size, next = nil, 0, ev.Rev+1
		}
	}
	return to + 1, w.sendChanges(changes)
}

// NoChange is the revision of an etcd in which no key has ever changed.
const NoChange = 1

// keptAllSince reports whether the cluster has all that a client has seen before a revision: the
// revision is its own, or only lossless recoveries have followed. Nodes of older releases answer
// a plain "too late" also after a lossy recovery, so that answer proves nothing. floor is that of
// the feed.
func (v *View) keptAllSince(rev, floor int64) (bool, error) {
	if rev <= NoChange+1 { // the client has seen nothing
		return true, nil
	}
	id, err := v.file(ctl.ID)
	if err != nil || id.Rev < rev {
		return err == nil, err
	}
	if floor == NoChange { // so the client has seen another cluster
		return false, nil
	}

	h, err := v.history(lineage.HistoryFiles...)
	return err == nil && h.MayWatchFrom(rev), err
}

// history returns what some files say about earlier clusters.
func (v *View) history(paths ...string) (lineage.History, error) {
	return lineage.ReadHistory(paths, func(path string) ([]byte, int64, error) {
		f, err := v.file(path)
		if errors.Is(err, client.ErrPermission) { // nodes of older releases hide some from users
			return nil, 0, nil
		}
		return f.Value, f.Rev, err
	})
}

// changesByKeys returns all changes of a watch from a revision on, if the present keys prove what
// these are: none of its keys was deleted since then, or has changed later. So each change is a put
// at that revision. ok is false without a proof.
func (w *watch) changesByKeys(v *View, from int64) (changes []*change, ok bool, err error) {
	files := w.Dir.files(w.keys)
	search := client.Search{Glob: w.Dir.all(), From: files.From, To: files.To, Limit: fewKeys, NoValues: true}
	for more := true; more; {
		page, err := w.Client.Search(w.ctx, search, v.Opts...)
		if err != nil {
			return nil, false, err
		}
		v.Choose(page.State)
		for _, f := range page.Files {
			if search.After = f.Path; f.Rev < from {
				continue
			}
			c, err := w.putOf(v, f.Path, from)
			if c == nil {
				return nil, false, err
			}
			if w.wants(c) {
				changes = append(changes, c)
			}
		}
		more = page.More
	}

	// After a deletion, a single key would have a later revision.
	if w.keys.IsSingle() && search.After != "" || v.Is.Changed == NoChange {
		return changes, true, nil
	}
	ok, err = w.missedNoDeletion(from)
	return changes, ok, err
}

// missedNoDeletion reports whether it is certain that no key of the watch was deleted from a
// revision on. The user must be allowed to read all of them, or the answer would reveal the names of
// hidden keys. It can still show that a revision, which headers have for all users, was a deletion.
func (w *watch) missedNoDeletion(from int64) (bool, error) {
	if err := w.checkSearch(w.ctx, w.keys, client.Search{AllReadable: true}); err != nil {
		return false, err
	}
	ok, err := w.gateway.noneDeletedSince(w.ctx, w.keys, from)
	if errors.Is(err, client.ErrPermission) { // the user can have more rights than the gateway
		return w.noneDeletedSince(w.ctx, w.keys, from)
	}
	return ok, err
}

// putOf returns the latest change of a key's file. It returns nil unless that is of revision rev,
// and has all that the client wants.
func (w *watch) putOf(v *View, path string, rev int64) (*change, error) {
	f, err := v.file(path)
	if err != nil || f.Rev != rev || w.q.PrevKv && f.Created != rev {
		return nil, err
	}
	return w.Dir.newChange(&client.Event{Path: path, Value: f.Value, Rev: f.Rev, Fields: f.Fields, Since: f.Since}), nil
}
