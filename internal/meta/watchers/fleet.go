// Package watchers interprets the lists of WATCHERS. It says whether the programs that follow some paths run a
// revision, waits until they do, and sums up equal rows. The command line and the HTTP port share it.
//
// The nodes' side, which makes the lists, is package internal/api/followers.
package watchers

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/proto"
)

// Outcome says whether a fleet runs a revision.
type Outcome string

// The outcomes. Only Pending can change by waiting.
const (
	Confirmed   Outcome = "confirmed"   // each follower has confirmed the revision, and all nodes have answered
	Rejected    Outcome = "rejected"    // a mirror rejects the revision
	Pending     Outcome = "pending"     // a mirror is behind, or may be about to connect again
	Unconfirmed Outcome = "unconfirmed" // there is a plain watch, a mirror that has left, or a silent node
	Nobody      Outcome = "nobody"      // no program follows the paths
)

const (
	// askTime is how long a listing waits for the mirrors' answers.
	askTime = time.Second
	// pollTime is the longest time between two lists of Await, and pollPause the shortest.
	pollTime  = 500 * time.Millisecond
	pollPause = 100 * time.Millisecond
	// returnTime is how long a mirror that has lost its node gets to appear at another one.
	returnTime = 3 * time.Second
	// gapTime is how long Await waits for a mirror that has left before the change. The mirror may be between two
	// watches, but its program may also have ended.
	gapTime = time.Second
)

// RestartTime is how long after its restart a node counts as silent for Await, because it does not know the
// mirrors that have lost it. Await is more patient than that with a silent node.
const RestartTime = returnTime - pollTime

// Fleet is the followers of some paths, with their states at one revision.
type Fleet struct {
	Rev      int64
	Watchers []*proto.Watcher
	Silent   []*proto.SilentNode
	Outcome  Outcome
}

// Look sends one query to a node.
type Look func(context.Context, *proto.WatchersQuery) (*proto.Watchers, error)

// List returns the followers of the paths, after it has asked the mirrors whether they run revision rev. If rev
// is 0, it asks for the latest one.
func List(ctx context.Context, look Look, paths []string, rev int64) (*Fleet, error) {
	list, err := look(ctx, &proto.WatchersQuery{Paths: paths, Rev: rev, AskMs: askTime.Milliseconds()})
	if err != nil {
		return nil, err
	}
	return newFleet(list, returnTime), nil
}

// ListUnasked is List for the latest revision, but asks no mirror. So most mirrors count as behind.
func ListUnasked(ctx context.Context, look Look, paths []string) (*Fleet, error) {
	list, err := look(ctx, &proto.WatchersQuery{Paths: paths})
	if err != nil {
		return nil, err
	}
	return newFleet(list, returnTime), nil
}

// Count returns how many programs follow the paths, and whether all nodes have answered. It asks no mirror.
func Count(ctx context.Context, look Look, paths []string) (programs int, isComplete bool, err error) {
	f, err := ListUnasked(ctx, look, paths)
	if err != nil {
		return 0, false, err
	}
	return countPrograms(f.Watchers), len(f.Silent) == 0, nil
}

// Change is a change for which Await waits.
type Change struct {
	Paths []string
	Rev   int64     // 0: the latest revision at the start of the wait
	Begun time.Time // when the write was sent; a mirror that leaves after that counts as gone
}

// Await lists the followers of a change until the outcome is no longer Pending. It passes each pending state to
// progress, which may be nil. With an error, it also returns the last state, or nil if there was none.
//
// Await remembers each follower that it has seen. So it names a follower that has vanished, also together with its
// node.
func Await(ctx context.Context, look Look, change Change, progress func(*Fleet)) (*Fleet, error) {
	var last *Fleet
	var lastAt time.Time
	silentAt := change.Begun  // when the latest silent node has become silent
	var seen []*proto.Watcher // the followers that are known to have existed after the change
	for {
		asked := time.Now()
		since, ask := asked.Sub(change.Begun), pollTime
		if end, ok := ctx.Deadline(); ok && last == nil { // even a short wait has to end with a list
			ask = min(ask, max(end.Sub(asked)/2, time.Millisecond))
		}
		list, err := look(ctx, &proto.WatchersQuery{
			Paths: change.Paths, Rev: change.Rev, AskMs: ask.Milliseconds(),
			GoneMs: max(since, gapTime).Milliseconds() + 1,
		})
		if err != nil {
			return last, err
		}
		now := time.Now()
		mayHaveLeftBefore := func(w *proto.Watcher) bool {
			return since < gapTime && w.State == proto.Watcher_GONE && w.SinceMs >= since.Milliseconds()
		}
		seen = withVanished(slices.DeleteFunc(slices.Clone(list.Watchers), mayHaveLeftBefore), seen, now.Sub(lastAt))
		list.Watchers = withVanished(list.Watchers, seen, 0)
		if last != nil && hasOtherNode(list.Silent, last.Silent) {
			silentAt = now
		}
		change.Rev, last, lastAt = list.Rev, newFleet(list, now.Sub(silentAt)), now
		if last.Outcome != Pending {
			return last, nil
		}
		if progress != nil {
			progress(last)
		}
		select {
		case <-time.After(pollPause - now.Sub(asked)):
		case <-ctx.Done():
			return last, ctx.Err()
		}
	}
}

// hasOtherNode reports whether a list has a node that an earlier list lacks.
func hasOtherNode(list, earlier []*proto.SilentNode) bool {
	return slices.ContainsFunc(list, func(n *proto.SilentNode) bool {
		return !slices.ContainsFunc(earlier, func(e *proto.SilentNode) bool { return e.Addr == n.Addr })
	})
}

// withVanished adds to a list the followers that only an earlier list has, which is elapsed older.
func withVanished(list, earlier []*proto.Watcher, elapsed time.Duration) []*proto.Watcher {
	listed := make(map[Identity]bool, len(list))
	for _, w := range list {
		listed[IdentityOf(w)] = true
	}
	for _, w := range earlier {
		if listed[IdentityOf(w)] {
			continue
		}
		if w.Mirror == "" {
			list = append(list, w)
			continue
		}
		gone := &proto.Watcher{
			Program: w.Program, Addr: w.Addr, User: w.User, Glob: w.Glob, OneFile: w.OneFile, Node: w.Node,
			Port: w.Port, Mirror: w.Mirror, Rev: w.Rev, State: proto.Watcher_GONE,
		}
		if w.State == proto.Watcher_GONE {
			gone.SinceMs = w.SinceMs + elapsed.Milliseconds()
		}
		list = append(list, gone)
	}
	return list
}

// Identity is the same for all watches that have fed one mirror, and for one program's plain watches of a glob.
type Identity struct{ user, mirror, glob, program, addr string }

// IdentityOf returns the identity of a row. Over HTTP, ids differ only among the mirrors of one glob. Over
// TCP, a mirror can change its glob, as a template does that needs further files.
func IdentityOf(w *proto.Watcher) Identity {
	switch {
	case w.Mirror == "":
		return Identity{user: w.User, glob: w.Glob, program: w.Program, addr: w.Addr}
	case w.Port == "tcp":
		return Identity{user: w.User, mirror: w.Mirror}
	}
	return Identity{user: w.User, mirror: w.Mirror, glob: w.Glob}
}

// newFleet returns the fleet of a list. Its silent nodes have had at least the time waited to answer.
func newFleet(list *proto.Watchers, waited time.Duration) *Fleet {
	f := &Fleet{Rev: list.Rev, Watchers: list.Watchers, Silent: list.Silent}
	has := func(state proto.Watcher_State) bool {
		return slices.ContainsFunc(f.Watchers, func(w *proto.Watcher) bool { return w.State == state })
	}
	mayReturn := func(w *proto.Watcher) bool {
		return w.State == proto.Watcher_GONE && w.SinceMs < returnTime.Milliseconds()
	}
	switch {
	case has(proto.Watcher_REJECTED):
		f.Outcome = Rejected
	case has(proto.Watcher_BEHIND), slices.ContainsFunc(f.Watchers, mayReturn), len(f.Silent) > 0 && waited < returnTime:
		f.Outcome = Pending
	case has(proto.Watcher_GONE), has(proto.Watcher_PLAIN), len(f.Silent) > 0:
		f.Outcome = Unconfirmed
	case len(f.Watchers) == 0:
		f.Outcome = Nobody
	default:
		f.Outcome = Confirmed
	}
	return f
}

// Merge keeps one row for each mirror in the rows of all nodes. A mirror that has changed its node or its watch
// can have several. The row of its youngest watch tells its state. Merge reuses the slice.
func Merge(rows []*proto.Watcher) []*proto.Watcher {
	merged, index := rows[:0], make(map[Identity]int, len(rows))
	for _, w := range rows {
		i, isKnown := index[IdentityOf(w)]
		switch {
		case w.Mirror == "":
			merged = append(merged, w)
		case !isKnown:
			index[IdentityOf(w)] = len(merged)
			merged = append(merged, w)
		case supersedes(w, merged[i]):
			merged[i] = w
		}
	}
	return merged
}

// supersedes reports whether row a of a mirror is more recent than row b.
func supersedes(a, b *proto.Watcher) bool {
	if aIsGone, bIsGone := a.State == proto.Watcher_GONE, b.State == proto.Watcher_GONE; aIsGone != bIsGone {
		return bIsGone
	}
	return a.AgeMs < b.AgeMs
}
