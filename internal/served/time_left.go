package served

import (
	"math"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

// Lifetime is the lifetime of a file. Both times are 0 if the file has none.
type Lifetime struct {
	Whole time.Duration
	Left  time.Duration // the file stays at least so long, in whole milliseconds
}

// LifetimeJSON is a lifetime as all programs print it, as a part of an object. A file without a
// lifetime has neither field.
type LifetimeJSON struct {
	WholeMS int64  `json:"lifetime_ms,omitempty"`
	LeftMS  *int64 `json:"time_left_ms,omitempty"`
}

// ToJSON returns the fields for a JSON object.
func (l Lifetime) ToJSON() LifetimeJSON {
	if l.Whole == 0 {
		return LifetimeJSON{}
	}
	return LifetimeJSON{l.Whole.Milliseconds(), new(l.Left.Milliseconds())}
}

// Lifetimes tells how much time the files of a tree have left. It uses only the tree and the time
// of the cluster, so all nodes give the same answer. It is not safe for concurrent use.
//
// A member deletes a file by the higher of two ages: the one that it has counted itself, and that
// of the checkpoints. It counts only while it has its slot. So with the time in which the oldest
// member has had its slot,
//
//	age <= max(min(since the write, in the slot), Age(min(since the last checkpoint, in the slot)))
//
// A file lives longer if members have kept their slots without a majority, since they count the age
// from 0 again.
type Lifetimes struct {
	v   store.View
	now time.Time

	// The rest is read for the first file with a lifetime.
	isRead    bool
	inSlot    time.Duration
	list      Checkpoints
	sinceList time.Duration
}

// NewLifetimes returns the lifetimes in a present state of the tree. now is the cluster's time.
func NewLifetimes(v store.View, now time.Time) *Lifetimes { return &Lifetimes{v: v, now: now} }

// Of returns the lifetime of the file with a path and a revision. There is none if the file has
// another revision, or is a session, or if its change has no time, as before the tree had format 1.
func (l *Lifetimes) Of(path string, rev int64) Lifetime {
	link, _ := l.v.File(ctl.Links + path)
	whole, ok := ctl.ParseLifetime(string(link.Value))
	if !ok || strings.HasPrefix(path, ctl.Sessions+"/") {
		return Lifetime{}
	}
	written, ok := l.v.File(path)
	if !ok || written.Rev != rev {
		return Lifetime{}
	}
	if link.Rev > written.Rev { // a write of the link renews the file, too
		written = link
	}
	since := l.sinceChange(written.Fields)
	if since == unknown {
		return Lifetime{}
	}

	l.readCluster()
	age := max(min(since, l.inSlot), l.list.Age(written.Rev, l.sinceList))
	return Lifetime{whole, max(0, whole-age).Truncate(time.Millisecond)}
}

// unknown is the time since a change that has no time. It is longer than any lifetime, and leaves
// room to add a total to it.
const unknown = math.MaxInt64 - maxTotal

// sinceChange returns the time since the change with these fields, or unknown.
func (l *Lifetimes) sinceChange(fields []byte) time.Duration {
	at := origin.TimeOf(fields)
	if at == 0 {
		return unknown
	}
	return min(max(0, l.now.Sub(time.Unix(0, at))), unknown)
}

// readCluster reads the slots and the checkpoints, once.
func (l *Lifetimes) readCluster() {
	if l.isRead {
		return
	}
	l.isRead, l.inSlot = true, l.longestInSlot()
	l.list, _ = Read(l.v)
	file, _ := l.v.File(ctl.Served)
	l.sinceList = min(l.sinceChange(file.Fields), l.inSlot)
}

// longestInSlot returns for how long the oldest member has had its slot, or unknown.
func (l *Lifetimes) longestInSlot() time.Duration {
	longest := time.Duration(-1)
	l.v.Walk(store.MustCompileGlob(ctl.SlotFile("*")), func(path string, id []byte, _ int64) bool {
		if !ctl.IsFree(id) {
			slot, _ := l.v.File(path)
			longest = max(longest, l.sinceChange(slot.Fields))
		}
		return true
	})
	if longest < 0 {
		return unknown
	}
	return longest
}
