// Package followers knows the watches that clients have open at one node, and what their mirrors have reported.
// It answers who follows a path, and whether each mirror runs a revision.
//
// A port adds an [Entry] to the [Registry] for each watch. At rest that is all: no message is sent, and nothing goes
// through consensus. [Registry.Look] wakes the mirrors' streams. Each stream then sends an ask after the changes
// that precede it, and passes the mirror's report to [Entry.Report]. A mirror reports a rejection unasked.
//
// Package peer gathers the lists of all nodes, [Visible] removes what a user may not see, and package
// internal/meta/watchers interprets the result.
package followers

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Follower describes a watch.
type Follower struct {
	Program string // see proto.Request.Program
	Addr    netip.Addr
	User    string
	Port    string
	Glob    store.Glob
	OneFile bool   // a glob without wildcards is only that file
	Mirror  string // the id of the mirror that the watch feeds; empty for a plain watch
}

// row returns the part of the follower's row that never changes.
func (f *Follower) row() *proto.Watcher {
	w := &proto.Watcher{
		Program: f.Program, User: f.User, Port: f.Port, Glob: f.Glob.String(), OneFile: f.OneFile, Mirror: f.Mirror,
	}
	if f.Addr.IsValid() {
		w.Addr = f.Addr.String()
	}
	return w
}

// Entry is a watch in a Registry. The methods of a nil Entry, and of one that was never added, do nothing.
type Entry struct {
	follower   Follower
	registry   *Registry
	mirror     *mirror // nil for a plain watch
	prev, next *Entry  // Registry.mu protects these links, which are nil outside the list.
}

// Registry has the watches of a node. The zero value is ready, and any goroutine may use it.
type Registry struct {
	mu         sync.Mutex // no other mutex is taken while it is held
	root       Entry      // the head of the circular list of entries
	count      int
	rejecting  map[string]int     // the number of rejecting mirrors for each glob
	streams    map[string]*stream // the HTTP streams that take reports, by their tokens
	departed   departures         // the mirrors that have left
	endedPlain departures         // the plain watches that have ended
}

// Add lists a watch until e.Remove. The account pays for the message of a rejection.
func (r *Registry) Add(e *Entry, f Follower, account Account) {
	f.Program = cutText(f.Program, proto.MaxProgram)
	e.follower, e.registry = f, r
	if f.Mirror != "" {
		e.mirror = &mirror{account: account, began: time.Now()}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.root.next == nil {
		r.root.next, r.root.prev = &r.root, &r.root
	}
	e.prev, e.next = r.root.prev, &r.root
	e.prev.next, e.next.prev = e, e
	r.count++
}

// Remove ends the entry. The registry remembers a mirror for some minutes. Further calls do nothing.
func (e *Entry) Remove() { e.RemoveAt(0) }

// RemoveAt is Remove for a watch that ends while the node has applied a revision. The registry also remembers a
// plain watch then, because a change ends each WAIT and each long poll that it concerns.
func (e *Entry) RemoveAt(applied int64) {
	if e == nil || e.registry == nil {
		return
	}
	var last *departure
	if e.mirror != nil {
		last = e.endMirror()
	}

	r := e.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if last != nil {
		last.ended = time.Now() // under mu, so that the queue is in the order of this time
		r.departed.add(last, departureBytes)
	}
	if e.next != nil {
		if e.mirror == nil && applied > 0 {
			r.endedPlain.add(&departure{follower: e.follower, ended: time.Now(), rev: applied}, plainDepartureBytes)
		}
		e.prev.next, e.next.prev = e.next, e.prev
		e.prev, e.next = nil, nil
		r.count--
	}
}

// Len returns the number of watches.
func (r *Registry) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.count
}

// snapshot returns all entries, and the mirrors that have left after a time. isComplete is false if the registry
// has had no room for some of those.
func (r *Registry) snapshot(leftAfter time.Time) (entries []*Entry, left []*departure, isComplete bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	entries = make([]*Entry, 0, r.count)
	for e := r.root.next; e != nil && e != &r.root; e = e.next {
		entries = append(entries, e)
	}
	left, isComplete = r.departed.after(leftAfter)
	return entries, left, isComplete
}

// countRejecting changes the number of mirrors of a glob that reject their files.
func (r *Registry) countRejecting(glob string, delta int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rejecting == nil {
		r.rejecting = map[string]int{}
	}
	if r.rejecting[glob] += delta; r.rejecting[glob] == 0 {
		delete(r.rejecting, glob)
	}
}

// maxRejections is the most globs that Rejections names.
const maxRejections = 100

// Rejections returns the value for proto.Status.Rejections.
func (r *Registry) Rejections() (list []proto.Rejection) {
	r.mu.Lock()
	counts := maps.Clone(r.rejecting)
	r.mu.Unlock()

	for glob, mirrors := range counts {
		list = append(list, proto.Rejection{Glob: glob, Mirrors: mirrors})
	}
	slices.SortFunc(list, func(a, b proto.Rejection) int {
		return cmp.Or(cmp.Compare(b.Mirrors, a.Mirrors), strings.Compare(a.Glob, b.Glob))
	})
	if len(list) <= maxRejections {
		return list
	}
	return append(list[:maxRejections], proto.Rejection{Mirrors: CountRejecting(list[maxRejections:])})
}

// CountRejecting returns the number of mirrors in a list of rejections.
func CountRejecting(list []proto.Rejection) (mirrors int) {
	for _, r := range list {
		mirrors += r.Mirrors
	}
	return mirrors
}

// cutText returns a client's text as valid UTF-8 of at most limit bytes, which protobuf and JSON require.
func cutText(text string, limit int) string {
	if len(text) <= limit {
		if text = strings.ToValidUTF8(text, "?"); len(text) <= limit {
			return text
		}
	}
	return strings.Clone(strings.ToValidUTF8(text[:limit], ""))
}
