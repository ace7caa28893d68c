// Package census counts how much of the tree the sessions of each user take. A client without a user
// counts by its address. The count reads all sessions, so it runs in the background, and only on demand:
// a node asks when its store is nearly full. Writes and renewals cost nothing more.
package census

import (
	"context"
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const (
	// A count is outdated after maxAge, or once /ctl has changed by 1/driftShare of a part of the reserve.
	maxAge     = 10 * time.Second
	driftShare = 4

	// restFactor limits the share of a processor: a pause of restFactor times its duration follows a
	// count.
	restFactor = 4
)

// Census has the latest count of a store's sessions. Any goroutine may call its methods.
type Census struct {
	Store *store.Store

	mu      sync.Mutex
	latest  count
	running chan struct{} // closed when the running count ends; nil if none runs
}

// count is the result of one pass over the sessions. It is immutable.
type count struct {
	bytes map[string]int64 // the size of each user's sessions
	use   proto.SessionUse

	overhead int64 // store.Overhead when the count began
	ended    time.Time
	took     time.Duration
}

// BytesOf returns the size of a user's sessions by the latest count, or 0 before the first count. It does
// not wait.
func (c *Census) BytesOf(user string) int64 {
	latest, _ := c.refresh()
	return min(latest.bytes[user], c.Store.Overhead())
}

// HeaviestUser returns the user with the largest sessions by the latest count, or "" before the first count.
// It does not wait.
func (c *Census) HeaviestUser() string {
	latest, _ := c.refresh()
	return latest.use.User
}

// Use returns the size of all sessions, and the user who has the largest part. If the tree has changed
// much since the latest count, Use waits for a new count, until ctx ends.
func (c *Census) Use(ctx context.Context) proto.SessionUse {
	latest, better := c.refresh()
	if better != nil {
		select {
		case <-better:
			latest, _ = c.refresh()
		case <-ctx.Done():
		}
	}
	return latest.use
}

// Limit returns the size that sessions can fill: the limit of the tree, or the quota of its root.
func (c *Census) Limit() int64 {
	limit := c.Store.Limit()
	for _, q := range c.Store.Quotas() {
		if q.Dir == "/" {
			limit = min(limit, q.Max)
		}
	}
	return limit
}

// refresh returns the latest count, and begins a new count if that is outdated. better is not nil if the
// tree has changed much, and a count is running. It is closed at the end of that count.
func (c *Census) refresh() (latest count, better <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	drift := c.Store.Overhead() - c.latest.overhead
	hasDrifted := c.latest.bytes == nil || max(drift, -drift) > store.ReservePart(c.Limit())/driftShare
	age := time.Since(c.latest.ended)
	if c.running == nil && (hasDrifted || age > maxAge) && age >= restFactor*c.latest.took {
		c.running = make(chan struct{})
		go c.recount()
	}
	if hasDrifted {
		better = c.running
	}
	return c.latest, better
}

func (c *Census) recount() {
	began, overhead := time.Now(), c.Store.Overhead()
	next := countSessions(c.Store.View())
	next.overhead, next.ended, next.took = overhead, time.Now(), time.Since(began)

	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.running)
	c.latest, c.running = next, nil
}

// countSessions adds up the files of sessions and of their leases, by their latest writer.
func countSessions(v store.View) count {
	n := count{bytes: make(map[string]int64)}
	for _, dir := range []string{ctl.Sessions, ctl.Links + ctl.Sessions} {
		v.Walk(store.MustCompileGlob(dir+"/**"), func(path string, value []byte, _ int64) bool {
			f, _ := v.File(path)
			user, size := origin.UserOrAddr(origin.Of(f.Fields).Author), store.WeightOf(path, value, f.Fields)
			n.use.Bytes += size
			if n.bytes[user] += size; n.bytes[user] > n.use.UserBytes {
				n.use.User, n.use.UserBytes = user, n.bytes[user]
			}
			return true
		})
	}
	return n
}
