package keyspace

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// A quiet watch resumes from a revision that has left the history. The keys show whether one of its
// own was written since, but not whether one was deleted. The deletion mark tells that only for all
// keys together. So the gateways copy the deletions from the history into a deletionSummary, which
// they keep in the cluster. If they miss some, the summary says so, and older watches end.

const (
	summarizeEvery = 5 * time.Second
	saveAfter      = 5 * time.Minute // the least time between two writes for a few deletions
	saveWithin     = time.Minute     // watches may wait for a turn

	// The deletions of so many revisions are read singly. For more, all changes between them are read.
	fewDeletions = 512

	// The limits on the changes that one update reads. Beyond them the summary begins again.
	maxSummarized      = 10_000
	maxSummarizedBytes = 16 << 20
)

// errUnknownDeletions says that an update cannot tell which keys were deleted.
var errUnknownDeletions = errors.New("the deleted keys are unknown")

// deletions is a Store's copy of the summary, which can be ahead of the file.
type deletions struct {
	mu      sync.Mutex // held during an update, so that watches which resume together share one
	summary deletionSummary

	cluster int64 // the revision of ctl.ID
	fileRev int64
	savedTo int64 // summary.To in the file
	loaded  time.Time
	unsaved int // revisions with deletions after savedTo
}

// KeepDeletions keeps the summary of deletions up to date until ctx ends. Only a store with the
// rights of an administrator can.
func (s *Store) KeepDeletions(ctx context.Context) {
	for wait.Sleep(ctx, summarizeEvery) {
		_ = s.saveDeletions(ctx) // the next turn or another gateway makes up for it
	}
}

// saveDeletions updates the summary. It writes the file often enough that a gateway which starts
// finds the rest in the history.
func (s *Store) saveDeletions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, saveWithin)
	defer cancel()
	node, err := s.Client.Status(ctx)
	if err != nil || node.Rights != proto.RightsAdmin {
		return err
	}
	t, err := s.nextSave(ctx, node.FirstKept)
	if t != nil {
		_, err = s.Client.Commit(ctx, t)
	}
	return err
}

// nextSave returns the write of the summary if that is due, or else nil.
func (s *Store) nextSave(ctx context.Context, firstKept int64) (*client.Txn, error) {
	d := &s.deletions
	d.mu.Lock()
	defer d.mu.Unlock()
	v := s.Latest(ctx)
	mark, err := v.file(ctl.DeletionMark(string(s.Dir)))
	if err != nil || mark.Rev == client.Missing {
		return nil, err
	}
	if err := d.update(v, &mark); err != nil {
		return nil, err
	}

	isFading := d.savedTo < firstKept+(v.Is.Rev-firstKept)/2 // it is in the older half of the history
	isBehind := d.unsaved >= fewDeletions/2 || d.unsaved > 0 && time.Since(d.loaded) >= saveAfter
	if !isFading && !isBehind {
		return nil, nil
	}
	text, err := json.Marshal(d.summary)
	if err != nil {
		return nil, err
	}
	return new(client.Txn).Check(ctl.ID, d.cluster).Set(ctl.DeletedKeys(string(s.Dir)), d.fileRev, text), nil
}

// noneDeletedSince reports whether it is certain that no key of a range was deleted at a revision
// or later.
func (s *Store) noneDeletedSince(ctx context.Context, r Range, rev int64) (bool, error) {
	v := s.Latest(ctx)
	mark, err := v.file(ctl.DeletionMark(string(s.Dir)))
	if err != nil || mark.Rev < rev {
		return err == nil && mark.Rev > 0, err
	}

	d := &s.deletions
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.summary.Mark != mark.Created || d.summary.To < mark.Rev {
		err = d.update(v, &mark)
	}
	return err == nil && d.summary.latest(r) < rev, err
}

// update brings the summary to the revision of a view, from which mark is. The caller holds d.mu.
func (d *deletions) update(v *View, mark *client.File) error {
	if err := d.load(v, mark); err != nil {
		return err
	}
	next := d.summary
	if next.To < mark.Rev {
		next.Spans = slices.Clone(next.Spans)
		revs, err := v.deletionRevs(next.To+1, mark.Rev)
		if err == nil {
			err = v.addDeletions(&next, revs)
		}
		if errors.Is(err, client.ErrTooLate) || errors.Is(err, errUnknownDeletions) {
			next.forget(mark.Rev)
		} else if err != nil {
			return err
		}
		next.shrink()
		d.unsaved += len(revs)
	}
	next.To = max(next.To, v.Is.Rev)
	d.summary = next
	return nil
}

// load takes the summary from the file if that has changed, or the cluster has.
func (d *deletions) load(v *View, mark *client.File) error {
	cluster, err := v.file(ctl.ID)
	if err != nil {
		return err
	}
	f, err := v.file(ctl.DeletedKeys(string(v.Dir)))
	if err != nil || f.Rev == d.fileRev && cluster.Rev == d.cluster && mark.Created == d.summary.Mark {
		return err
	}

	var saved deletionSummary
	if json.Unmarshal(f.Value, &saved) != nil || saved.Mark != mark.Created || saved.To >= f.Rev {
		saved = deletionSummary{Mark: mark.Created, Floor: mark.Created, To: mark.Created}
	}
	if cluster.Rev == d.cluster && saved.Mark == d.summary.Mark && saved.Floor > d.summary.Floor {
		// Its writer knew less, as at a node that has just copied the tree. The next turn replaces it.
		d.fileRev, d.savedTo = f.Rev, 0
		return nil
	}
	d.summary, d.cluster, d.fileRev = saved, cluster.Rev, f.Rev
	d.savedTo, d.loaded, d.unsaved = saved.To, time.Now(), 0
	return nil
}

// deletionRevs returns the revisions from one to another at which the deletion mark has changed. It
// has at the last one.
func (v *View) deletionRevs(from, to int64) (revs []int64, _ error) {
	for ev, err := range v.Client.PastChanges(v.ctx, ctl.DeletionMark(string(v.Dir)), from, to) {
		if err != nil {
			return revs, err
		}
		if revs = append(revs, ev.Rev); len(revs) > maxSummarized {
			break
		}
	}
	if !slices.Contains(revs, to) {
		return revs, errUnknownDeletions
	}
	return slices.Compact(revs), nil
}

// addDeletions adds the keys that were deleted at some revisions.
func (v *View) addDeletions(s *deletionSummary, revs []int64) error {
	atOnce := 1
	if len(revs) > fewDeletions {
		atOnce = len(revs)
	}
	changes, size, explained := 0, 0, make(map[int64]bool)
	for part := range slices.Chunk(revs, atOnce) {
		for ev, err := range v.Client.PastChanges(v.ctx, v.Dir.all(), part[0], part[len(part)-1]) {
			if err != nil {
				return err
			}
			changes, size = changes+1, size+len(ev.Value)
			if ev.Previous != nil {
				size += len(ev.Previous.Value)
			}
			if changes > maxSummarized || size > maxSummarizedBytes {
				return errUnknownDeletions
			}
			if !ev.Del {
				continue
			}
			explained[ev.Rev] = true
			if key, ok := v.Dir.key(ev.Path); ok {
				s.add(key, ev.Rev)
			}
		}
	}
	if len(explained) != len(revs) { // a restore sets the mark for the keys that it drops
		return errUnknownDeletions
	}
	return nil
}
