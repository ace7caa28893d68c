package keyspace

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// A watch on rarely changed keys may resume from a revision that is no longer in the history. The
// current keys show whether a watched key was written since then, but not whether one was deleted. The
// deletion mark, a file that the cluster rewrites with each deletion, shows only that some key of the
// directory was deleted. So the gateways copy the deletions from the history into a deletionSummary,
// which they store in the cluster. If they miss deletions, they raise the summary's Floor, and watches
// from before it end as compacted.

const (
	// summarizeEvery is how often the gateway updates its summary of deleted keys. A watch that resumes
	// from before the history needs the summary to rule out missed deletions.
	summarizeEvery = 5 * time.Second
	// saveAfter is the time since the summary of deleted keys was last loaded from the cluster, after
	// which even a single new deletion makes a save due.
	saveAfter = 5 * time.Minute
	// saveWithin is the timeout for updating and saving the summary of deleted keys. Resuming watches may
	// have to wait for the update.
	saveWithin = time.Minute

	// fewDeletions is the maximum number of revisions with deletions that are picked out of the history.
	// With more, all changes from the first to the last are read in one pass.
	fewDeletions = 512
	// nearRevs is the largest distance between two revisions with deletions that are read in one request. A
	// request costs more than the few changes in between.
	nearRevs = 4

	// These constants limit the changes that one update of the summary reads. If a limit is exceeded, the
	// summary is reset, and assumes that any key may have been deleted.
	maxSummarized      = 10_000
	maxSummarizedBytes = 16 << 20
)

// errUnknownDeletions means that an update of the deletionSummary cannot find out which keys were
// deleted.
var errUnknownDeletions = errors.New("cannot determine which keys were deleted")

// deletions is a Store's in-memory deletionSummary. It can be newer than the summary saved in the
// cluster.
type deletions struct {
	// mu is held during an update of the summary, so that watches which resume at the same time share
	// that update.
	mu      wait.Mutex
	summary deletionSummary

	cluster int64 // the revision of the file ctl.ID, which a recovery changes
	fileRev int64
	savedTo int64 // the field To of the summary that is saved in the cluster
	loaded  time.Time
	unsaved int // the number of revisions after savedTo that deleted keys
}

// KeepDeletions keeps the cluster's summary of deleted keys up to date until ctx ends. It has no effect
// unless s.Client is an administrator.
func (s *Store) KeepDeletions(ctx context.Context) {
	for wait.Sleep(ctx, summarizeEvery) {
		_ = s.saveDeletions(ctx) // after an error, the next iteration or another gateway saves them
	}
}

// saveDeletions updates the summary of deleted keys, and saves it in the cluster if that is due. Saves
// are frequent enough that a starting gateway finds all later deletions in the history.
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

// nextSave updates the summary of deleted keys. It returns the transaction that saves the summary, or
// nil if no save is due. firstKept is the oldest revision in the node's history.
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

	// Save before the end of the saved summary drops out of the node's history: as soon as it is in the
	// older half.
	isFading := d.savedTo < firstKept+(v.Is.Rev-firstKept)/2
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

// noneDeletedSince reports whether it is certain that no key in r was deleted at revision rev or later.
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

// update advances the summary of deleted keys to the revision of v. mark is the file ctl.DeletionMark as
// read from v; its revision is that of the latest deletion. The caller holds d.mu.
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

// load replaces the in-memory summary of deleted keys with the summary saved in the cluster. It does so
// if the saved file, the cluster's ID or mark (the file that records the latest deletion) was replaced
// since the last load.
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
		// Keep the in-memory summary, and make the next save overwrite the file. The gateway that wrote
		// the file knew fewer deletions, as when its node has just copied the tree and has no history.
		d.fileRev, d.savedTo = f.Rev, 0
		return nil
	}
	d.summary, d.cluster, d.fileRev = saved, cluster.Rev, f.Rev
	d.savedTo, d.loaded, d.unsaved = saved.To, time.Now(), 0
	return nil
}

// deletionRevs returns the revisions in [from, to] that changed the deletion mark, the file that the
// cluster rewrites with each deletion of a key. The caller knows that the mark changed at revision "to";
// if that change is not found, the error is errUnknownDeletions.
func (v *View) deletionRevs(from, to int64) (revs []int64, _ error) {
	for ev, err := range v.Client.OneFile().PastChanges(v.ctx, ctl.DeletionMark(string(v.Dir)), from, to) {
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

// addDeletions reads from the history which keys were deleted at the revisions revs, and adds them to s.
func (v *View) addDeletions(s *deletionSummary, revs []int64) error {
	isOnePass := len(revs) > fewDeletions
	changes, size, explained := 0, 0, make(map[int64]bool)
	for rest := revs; len(rest) > 0; {
		n := 1
		for n < len(rest) && (isOnePass || rest[n]-rest[n-1] <= nearRevs) {
			n++
		}
		part := rest[:n]
		rest = rest[n:]
		for ev, err := range v.Client.PastChanges(v.ctx, v.Dir.all(), part[0], part[n-1]) {
			if err != nil {
				return err
			}
			if _, hasDeletion := slices.BinarySearch(part, ev.Rev); !hasDeletion && !isOnePass {
				continue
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
	// The cluster recorded a deletion at one of revs, but the history shows no deleted file there. That
	// happens when a restore drops keys.
	if len(explained) != len(revs) {
		return errUnknownDeletions
	}
	return nil
}
