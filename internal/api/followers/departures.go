package followers

import (
	"slices"
	"time"

	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/proto"
)

// departure is a watch that has ended.
type departure struct {
	follower     Follower
	began, ended time.Time
	rev          int64  // the revision that the mirror has reported last; for a plain watch, that of the node
	rejection    string // the message of that report
}

const (
	// A program can crash on a change before anybody looks. So the registry keeps each departure for departureTime,
	// in at most departureBytes for mirrors, and plainDepartureBytes for plain watches.
	departureTime       = 5 * time.Minute
	departureBytes      = 8 << 20
	plainDepartureBytes = 1 << 20

	departureOverhead = 300 // the bytes of a departure without its texts and its glob
)

func (d *departure) size() int {
	f := &d.follower
	return departureOverhead + len(f.Program) + len(f.Mirror) + f.Glob.Size() + len(d.rejection)
}

// departures is a queue of the latest departures, the oldest first.
type departures struct {
	queue  []*departure
	bytes  int
	lostAt time.Time // the end of the latest departure that was dropped for lack of room
}

// add appends a departure, and drops old ones until the queue has at most limit bytes.
func (q *departures) add(d *departure, limit int) {
	q.queue, q.bytes = append(q.queue, d), q.bytes+d.size()
	for {
		oldest := q.queue[0]
		if d.ended.Sub(oldest.ended) < departureTime {
			if q.bytes <= limit {
				return
			}
			q.lostAt = oldest.ended
		}
		q.queue[0], q.queue, q.bytes = nil, q.queue[1:], q.bytes-oldest.size()
	}
}

// after returns the departures after a time, and whether it has kept all of them.
func (q *departures) after(t time.Time) (list []*departure, isComplete bool) {
	for _, d := range slices.Backward(q.queue) {
		if !d.ended.After(t) {
			break
		}
		list = append(list, d)
	}
	return list, !q.lostAt.After(t)
}

// endedPlainRows returns a row for each program whose plain watch has ended after a time, while the node had applied
// rev. It leaves out the watches that follows refuses, and those for which open has an equal row.
func (r *Registry) endedPlainRows(after time.Time, rev int64, follows func(*Follower) bool, open []*proto.Watcher) (rows []*proto.Watcher) {
	r.mu.Lock()
	ended, _ := r.endedPlain.after(after)
	r.mu.Unlock()
	if ended = slices.DeleteFunc(ended, func(d *departure) bool { return d.rev < rev || !follows(&d.follower) }); len(ended) == 0 {
		return nil
	}

	listed := map[watchers.Identity]bool{}
	for _, w := range open {
		listed[watchers.IdentityOf(w)] = true
	}
	for _, d := range ended {
		w := d.follower.row()
		if id := watchers.IdentityOf(w); !listed[id] {
			listed[id], rows = true, append(rows, w)
		}
	}
	return rows
}
