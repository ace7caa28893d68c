package keyspace

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// This file serves watches from revisions that the gateway's buffer of changes (the feed) does not
// cover. Canceling such a watch as "compacted" does harm: for example, etcd's Barrier.Wait then returns
// although the barrier is still held. So a watch ends that way only if neither the history of any node
// nor the current keys show what has changed.

// needsCluster reports whether a watch that continues at revision next must read from the cluster,
// instead of the feed's buffer. It must if the buffer lacks changes from next on. It also must if next
// lies between the latest change of a key and the start of the feed, since a recovery may have dropped
// changes that the client has seen. The caller holds feed.mu.
func (f *feed) needsCluster(next int64) bool {
	next = max(next, NoChange+1) // no change has a revision of NoChange or lower
	return next <= f.floor || next > f.floor+1 && next <= f.began
}

// readOlder fetches from the cluster, and sends, the changes that are too old for the feed's buffer.
// Then the watch continues from the buffer.
func (w *watch) readOlder() {
	f := w.feed
	f.mu.Lock()
	next, floor, until := w.next, f.floor, max(f.rev, f.began)
	// If next > floor, the feed has buffered every change that the watch needs. Only the revisions up to
	// the feed's start (f.began) remain to be checked, and no key changed in them.
	if next > floor {
		until = max(f.began, next-1)
	}
	f.mu.Unlock()
	err := w.sendOlder(next, floor, until)
	// The stream is closing. Send no cancellation, so that the client resumes the watch on a new stream.
	if w.ctx.Err() != nil {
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
		_ = w.endWith(last) // fails only if the stream has ended
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	w.next, w.reading = until+1, false
	w.queue()
}

// sendOlder sends the changes in the revisions [from, to]. It reads them from the history, or else
// derives them from the current keys, and retries while the cluster is unavailable. floor is the
// revision after which the gateway has buffered all changes.
func (w *watch) sendOlder(from, floor, to int64) error {
	for {
		err := w.admitOlder(func(read *reads.Read) error {
			next, err := w.sendPast(read, from, to)
			if next <= NoChange+1 && errors.Is(err, client.ErrTooLate) {
				next, err = w.sendFromFirstKey(read, next, to, err)
			}
			if next == from && errors.Is(err, client.ErrTooLate) {
				err = w.sendByKeys(read, from, floor, err)
			}
			from = next
			return err
		})
		if !IsTemporary(err) || w.ended.Load() || !wait.Sleep(w.ctx, feedRetry) {
			return err
		}
	}
}

// admitOlder calls send as a read of the stream's client. The waiter of a lock often lacks a change or two, and must
// not wait behind expensive reads. So one watch of a stream at a time starts at once, as a range does. Further ones
// take turns, since thousands can fall behind together.
func (w *watch) admitOlder(send func(*reads.Read) error) error {
	read := w.call.Part()
	defer read.End()
	if w.isCatchingUp.CompareAndSwap(false, true) {
		defer w.isCatchingUp.Store(false)
	} else if err := read.AwaitTurn(w.ctx, maxAnswer); err != nil {
		return err
	}
	_, err := reads.Build(w.ctx, read, func() (struct{}, error) { return struct{}{}, send(read) })
	return err
}

// sendFromFirstKey sends past changes to a client that has not seen any change. Such a client's
// revision, NoChange, is in no node's history, so sendPast has failed, with the error passed as "late".
//
// The cluster has tracked deletions since the file ctl.DeletionMark was created. If no key had changed
// by then, the history from that revision on has all changes. An empty directory at any other revision
// is no proof, because keys that were deleted before that file existed leave no trace.
func (w *watch) sendFromFirstKey(read *reads.Read, from, to int64, late error) (next int64, err error) {
	var then client.State
	// Read the file that marks the latest deletion with the gateway's permissions, since restricted users
	// may not read it.
	mark, err := w.gateway.Latest(w.ctx).file(ctl.DeletionMark(string(w.Dir)))
	if err == nil && mark.Created > 0 {
		then, err = w.asOf(w.ctx, mark.Created).State()
	}
	switch {
	case IsTemporary(err):
		return from, err
	case then.Changed != NoChange:
		return from, late
	}
	if next, err = w.sendPast(read, mark.Created, to); next == mark.Created {
		next = from
	}
	return next, err
}

// sendByKeys derives a watch's missed changes from the current keys, and sends them. The parameter
// "late" is the error with which reading the history failed. That error is returned if the keys do not
// determine the changes, or if the user may not read what is needed.
func (w *watch) sendByKeys(read *reads.Read, from, floor int64, late error) error {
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
	if err := read.Keep(len(changes), costOf(changes)); err != nil {
		return err
	}
	return w.sendChanges(read, changes)
}

// provenChanges derives a watch's missed changes from the current keys, by changesByKeys. ok is false if
// that fails, or if the client may have seen a change that the cluster has lost.
func (w *watch) provenChanges(v *View, from, floor int64) (changes []*change, ok bool, err error) {
	// Even if the cluster knows of no change, it has tracked deletions only since the file
	// ctl.DeletionMark was created. A client with an older revision may have seen keys that were deleted
	// without a trace.
	if floor == NoChange && from > NoChange+1 {
		mark, err := w.gateway.Latest(w.ctx).file(ctl.DeletionMark(string(w.Dir)))
		if err != nil || mark.Created == 0 || mark.Created >= from {
			return nil, false, err
		}
	}
	// Check that no recovery has dropped a change that the client saw. That is unnecessary if from ==
	// floor, since floor is the revision of a change that this cluster has.
	if from != floor {
		if kept, err := v.keptAllSince(from, floor); !kept || from > floor {
			return nil, kept, err
		}
	}
	return w.changesByKeys(v, from)
}

// sendPast sends the changes in the revisions [from, to] from the cluster's history. next is the first
// revision whose changes it has not sent.
func (w *watch) sendPast(read *reads.Read, from, to int64) (next int64, err error) {
	next = from
	var changes []*change
	size := 0
	glob := w.Dir.Glob(w.keys)
	if len(glob) > store.MaxPath {
		glob = w.Dir.all()
	}
	for ev, err := range w.Client.OneFile().PastChanges(w.ctx, glob, from, to) {
		if err != nil || w.ended.Load() {
			return next, err
		}
		if c := w.Dir.newChange(&ev); c != nil && w.keys.Contains(c.key) && w.wants(c) {
			// The client library reads up to two responses ahead.
			if err := read.Keep(1, c.cost+min(c.cost, max(maxAnswer-size, 0))); err != nil {
				return next, err
			}
			changes, size = append(changes, c), size+c.cost
		}
		if !ev.More && size > maxAnswer {
			if err := w.sendChanges(read, changes); err != nil {
				return next, err
			}
			read.Forget()
			changes, size, next = nil, 0, ev.Rev+1
		}
	}
	return to + 1, w.sendChanges(read, changes)
}

// NoChange is the revision of an etcd in which no key has ever changed.
const NoChange = 1

// keptAllSince reports whether the cluster still has every change that a client saw before rev. That is
// true if rev belongs to the current cluster, or if only lossless recoveries have followed.
// floor is the revision after which the gateway has buffered all changes.
func (v *View) keptAllSince(rev, floor int64) (bool, error) {
	if rev <= NoChange+1 { // the client has not seen any change
		return true, nil
	}
	id, err := v.file(ctl.ID)
	if err != nil || id.Rev < rev {
		return err == nil, err
	}
	if floor == NoChange { // no key ever changed here, so the client saw another cluster
		return false, nil
	}

	h, err := v.history(lineage.HistoryFiles...)
	return err == nil && h.MayWatchFrom(rev), err
}

// history reads the /ctl files at paths, which describe the earlier clusters from which this cluster was
// recovered or restored.
func (v *View) history(paths ...string) (lineage.History, error) {
	return lineage.ReadHistory(paths, func(path string) ([]byte, int64, error) {
		f, err := v.file(path)
		return f.Value, f.Rev, err
	})
}

// changesByKeys derives a watch's missed changes from the current keys. That is possible if no watched
// key was deleted at a revision >= from, and none was written at a revision > from. Each change is then
// a put at exactly that revision. Otherwise ok is false.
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

	// No deletion was missed if no key has ever changed, or if the only watched key exists: had it been
	// deleted and created again, it would have a later revision.
	if w.keys.IsSingle() && search.After != "" || v.Is.Changed == NoChange {
		return changes, true, nil
	}
	ok, err = w.missedNoDeletion(from)
	return changes, ok, err
}

// missedNoDeletion reports whether it is certain that no watched key was deleted at a revision >= from.
// The user must be allowed to read all watched keys, or the result would reveal the names of hidden
// keys. The result can still reveal that some revision was a deletion; all users see the revision itself
// in response headers.
func (w *watch) missedNoDeletion(from int64) (bool, error) {
	if err := w.checkSearch(w.ctx, w.keys, client.Search{AllReadable: true}); err != nil {
		return false, err
	}
	ok, err := w.gateway.noneDeletedSince(w.ctx, w.keys, from)
	if errors.Is(err, client.ErrPermission) { // the user can have more permissions than the gateway
		return w.noneDeletedSince(w.ctx, w.keys, from)
	}
	return ok, err
}

// putOf reconstructs the put at revision rev from the current file at path. It returns nil if the file
// has another revision, or if the client wants the previous value and the put overwrote one.
func (w *watch) putOf(v *View, path string, rev int64) (*change, error) {
	f, err := v.file(path)
	if err != nil || f.Rev != rev || w.q.PrevKv && f.Created != rev {
		return nil, err
	}
	return w.Dir.newChange(&client.Event{Path: path, Value: f.Value, Rev: f.Rev, Fields: f.Fields, Since: f.Since}), nil
}
