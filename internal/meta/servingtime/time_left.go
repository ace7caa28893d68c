package servingtime

import (
	"math"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// Lifetime is a file's TTL and its remaining time. Both are 0 if the file has no TTL.
type Lifetime struct {
	Whole time.Duration
	Left  time.Duration // a lower bound on the time until expiry, in whole milliseconds
}

// LifetimeJSON is a Lifetime as all programs print it, as a part of an object. A file without a TTL has
// neither field.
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

// Lifetimes tells how much time the files of a tree have left. It uses only the tree and the time of the
// cluster, so all nodes give the same answer. It is not safe for concurrent use.
//
// A member expires a file by the higher of two ages: the age that it has counted itself, and the age
// from the checkpoints. A node counts only while it is a member. If inSlot is how long the oldest member
// has been a member, then
//
//	age <= max(min(since the write, inSlot), Age(min(since the last checkpoint, inSlot)))
//
// A file lives longer if the members have lost quorum but stayed members, since they then count the age
// from 0 again.
type Lifetimes struct {
	v   store.View
	now time.Time

	// readCluster sets the fields below when Of first meets a file with a TTL.
	isRead    bool
	inSlot    time.Duration
	list      Checkpoints
	sinceList time.Duration
}

// NewLifetimes returns the Lifetimes for v, which must be the present state of the tree. now is the
// cluster's time.
func NewLifetimes(v store.View, now time.Time) *Lifetimes { return &Lifetimes{v: v, now: now} }

// Of returns the TTL and remaining time of the file at path with revision rev. The result is zero if the
// file has another revision, or is a session, or if its change has no time, as before the tree had
// format 1.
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
	if link.Rev > written.Rev { // rewriting the TTL in ctl.Links also renews the file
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

// unknown stands for the age of a change that has no timestamp. It is longer than any TTL, and a
// Checkpoint.Total can be added to it without overflow.
const unknown = math.MaxInt64 - maxTotal

// sinceChange returns the time since the change with these fields, or unknown.
func (l *Lifetimes) sinceChange(fields []byte) time.Duration {
	at := origin.TimeOf(fields)
	if at == 0 {
		return unknown
	}
	return min(max(0, l.now.Sub(time.Unix(0, at))), unknown)
}

// readCluster reads the membership and the checkpoints, once.
func (l *Lifetimes) readCluster() {
	if l.isRead {
		return
	}
	l.isRead, l.inSlot = true, l.longestInSlot()
	l.list, _ = Read(l.v)
	file, _ := l.v.File(ctl.Served)
	l.sinceList = min(l.sinceChange(file.Fields), l.inSlot)
}

// longestInSlot returns for how long the oldest member has been a member, or the constant unknown.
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
