package sessions

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// maxLeftovers limits how many files of ended sessions one pass of the cleaner collects.
const maxLeftovers = 1 << 14

// maxShared limits the deletions that are proposed at a time while another member may be deleting the
// same files.
const maxShared = maxEnding / 8

// cleaner deletes the files that ended sessions leave behind. Each member has one, and the first healthy
// member acts. Marker files in ctl.Ended name the sessions whose files are not all deleted, so any
// member can continue.
type cleaner struct {
	*Keeper
	clock membership.AwakeClock

	// The member with the lowest id normally does the cleanup. The remaining fields decide when another
	// member takes over.
	back bool // this member has backed off, because another was faster
	// next is the file that was next in line for deletion at the time in the field since. If it still
	// exists much later, the cleanup has stalled.
	next  leftover
	since int64
}

func (k *Keeper) newCleaner() *cleaner { return &cleaner{Keeper: k} }

// CleanUp deletes the files of ended sessions until ctx ends. It checks whenever a session has
// ended, and at regular times while files are left.
func (k *Keeper) CleanUp(ctx context.Context) {
	c := k.newCleaner()
	wait.Loop(ctx, k.Log, k.Store, ctl.Ended+"/*", func() time.Duration {
		if err := c.cleanUpAll(ctx); err != nil && ctx.Err() == nil {
			k.Log.Warn("cannot clean up after sessions; trying again", "err", err)
		}
		if !c.hasEnded() {
			return 0
		}
		return checkPause(k.Store)
	})
}

// cleanUpAll deletes all leftovers that there are now.
func (c *cleaner) cleanUpAll(ctx context.Context) error {
	for more := true; more && ctx.Err() == nil; {
		c.clock.Advance(c.Now(), int64(time.Second)/4)
		if !c.hasEnded() {
			c.back = false
			return nil
		}
		at, ok := c.Node.Turn(ctx)
		if !ok {
			return nil
		}
		var err error
		if more, err = c.cleanUp(ctx, at); err != nil {
			return err
		}
	}
	return nil
}

// hasEnded reports whether ctl.Ended lists any session that still has to be cleaned up.
func (c *cleaner) hasEnded() bool {
	_, rev := c.Store.View().Get(ctl.Ended)
	return rev == store.Dir
}

// cleanUp deletes the files of some ended sessions, and reports whether there may be more. The member
// with the lowest id does so at once. Another member does so if those with lower ids seem to be down, or
// make no progress.
func (c *cleaner) cleanUp(ctx context.Context, at membership.Turn) (more bool, err error) {
	if !at.First && !c.mustStepIn(at.Before) {
		return false, nil
	}

	v, ended := c.readEnded(maxEnding)
	if len(ended) == 0 {
		return false, nil
	}

	left, all := c.leftoversOf(v, ended, maxLeftovers)
	undone, err := c.writeAll(ctx, left, at.First)
	if c.back = undone && !at.First; c.back || err != nil {
		return false, err
	}
	if undone || !all {
		return true, nil
	}
	_, err = c.writeLeftovers(ctx, ended) // no files are left, so delete the markers in ctl.Ended
	return true, err
}

// writeAll deletes leftovers in batches, and reports whether another member deleted some of them first.
// A member that is not the first may have taken over needlessly, because the others may be slow but
// working. So it begins at the end of the list with a single write, and stops when another member is
// faster. Small batches waste few writes where two members meet.
func (c *cleaner) writeAll(ctx context.Context, todo []leftover, first bool) (undone bool, err error) {
	lot, most := maxEnding, maxEnding
	if !first {
		lot, most = 1, maxShared
		slices.Reverse(todo)
	}

	for len(todo) > 0 && (first || !undone) {
		if !todo[len(todo)-1].isIn(c.Store.View()) {
			most = maxShared // another member is deleting from the other end of the list
		}
		n := min(lot, most, len(todo))
		late, err := c.writeLeftovers(ctx, todo[:n])
		if err != nil {
			return undone, err
		}
		undone = undone || late
		todo, lot = todo[n:], 2*n
	}
	return undone, nil
}

// mustStepIn reports whether this standby member has to take over the cleanup. turn is the number of
// healthy members with a lower id. The member takes over at once if turn is 0 and it has not backed off.
// Otherwise it does so when the next file to delete has stayed for max(turn, 1) seconds.
func (c *cleaner) mustStepIn(turn int64) bool {
	if turn == 0 && !c.back {
		return true
	}
	over := c.clock.Now-c.since >= max(turn, 1)*int64(time.Second)
	if !over || c.next.isIn(c.Store.View()) {
		return over
	}

	v, ended := c.readEnded(1)
	if len(ended) == 0 {
		return false
	}
	left, _ := c.leftoversOf(v, ended, 1)
	c.next, c.since = append(left, ended...)[0], c.clock.Now
	return false
}

// writeLeftovers deletes the leftovers that still exist, and reports whether another member deleted any
// of them first.
func (c *cleaner) writeLeftovers(ctx context.Context, todo []leftover) (undone bool, err error) {
	v := c.Store.View()
	due := make([]deletion, 0, len(todo))
	for _, l := range todo {
		if l.isIn(v) {
			due = append(due, l.deletionIn(v))
		}
	}

	undone = len(due) < len(todo)
	results, err := c.deleteAll(ctx, due)
	if err != nil {
		return false, err
	}

	for _, err := range results {
		if err != nil && !isRefused(err) {
			return false, err
		}
		undone = undone || err != nil
	}
	return undone, nil
}

// leftover is a file that an ended session left, as of one revision: a link, a lock in the style of 2011, or
// the session's marker in ctl.Ended.
type leftover struct {
	path string
	rev  int64
	// ttl is set for the locks and the marker of a revoked session: see lockqueue.Revocation.
	ttl string
}

// isIn reports whether the leftover still exists at its revision.
func (l leftover) isIn(v store.View) bool {
	_, rev := v.Get(l.path)
	return l.rev > 0 && rev == l.rev
}

// deletionIn returns the steps that delete the leftover, and for a link also its file. For the lock of a
// revoked session, they hand the deletion over to a TTL.
func (l leftover) deletionIn(v store.View) deletion {
	file, isLink := strings.CutPrefix(l.path, ctl.Links+"/")
	session, isMarker := strings.CutPrefix(l.path, ctl.Ended+"/")
	del := store.Step{Kind: store.Del, Path: l.path, Rev: l.rev}
	switch {
	case l.ttl == "" && isLink:
		return deleteLinked(v, "/"+file, store.Clobber, l.rev)
	case l.ttl == "":
		return deletion{del}
	case isMarker:
		return deletion{del, {Kind: store.Del, Path: ctl.SessionLease(session), Rev: l.rev}}
	}

	link := l.path
	if !isLink {
		link = ctl.Links + l.path
	}
	return deletion{
		{Kind: store.Check, Path: l.path, Rev: l.rev},
		{Kind: store.Set, Path: link, Value: []byte(l.ttl), Rev: store.Clobber},
	}
}

// readEnded returns at most the given number of markers from ctl.Ended, and a view with all files of
// those sessions.
func (c *cleaner) readEnded(most int) (v store.View, notes []leftover) {
	v = c.Store.View()
	for name := range registry.Names(v, ctl.Ended) {
		path := ctl.Ended + "/" + name
		if _, rev := v.Get(path); rev > 0 {
			notes = append(notes, leftover{path, rev, lockqueue.RevokedTTL(v, name, rev)})
		}
		if len(notes) == most {
			break
		}
	}
	return v, notes
}

// leftoversOf returns the files of the ended sessions, limited to the number most. all reports whether
// the list is complete.
func (c *cleaner) leftoversOf(v store.View, ended []leftover, most int) (left []leftover, all bool) {
	for _, note := range ended {
		session := strings.TrimPrefix(note.path, ctl.Ended+"/")
		for link, rev := range v.Owned(ctl.Links, session) {
			if len(left) == most {
				return left, false
			}
			l := leftover{path: link, rev: rev}
			if ctl.LockOf(link, session) != "" || strings.HasPrefix(link, ctl.Links+store.OldLockDir+"/") {
				l.ttl = note.ttl
			}
			left = append(left, l)
		}

		// Locks in the style of 2011 are deleted with their session although they have no link.
		for lock, rev := range v.Owned(store.OldLockDir, session) {
			if len(left) == most {
				return left, false
			}
			owner, linkRev := v.Get(ctl.Links + lock)
			if hasGotTTL := note.ttl != "" && linkRev > note.rev; string(owner) != session && !hasGotTTL {
				left = append(left, leftover{lock, rev, note.ttl})
			}
		}
	}
	return left, true
}
