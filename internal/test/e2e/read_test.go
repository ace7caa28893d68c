package e2e

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/client"
)

// readThrough adds a reader that uses one node. It reads files that writers at any node have
// written, and must see the last acknowledged write or a later one. It ends when the node ends.
func (l *load) readThrough(addr string) {
	l.t.Helper()
	c := dial(l.t, addr)
	l.wg.Go(func() {
		for l.ctx.Err() == nil && l.read(c, addr) {
			pause(max(l.pace, time.Millisecond))
		}
	})
}

// read reads once, and reports whether the reader should continue.
func (l *load) read(c *client.Client, addr string) bool {
	l.mu.Lock()
	path := fmt.Sprintf("/load/own/%d", 1+l.rand.IntN(max(1, l.writers)))
	acked := l.latest[path]
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	began := time.Now()
	_, rev, err := c.Get(ctx, path)
	switch {
	case errors.Is(err, client.ErrLost) || errors.Is(err, client.ErrClosed):
		return false
	case errors.Is(err, client.ErrNoQuorum) && l.couldNotAnswer(addr, began, time.Now()):
		return true
	case err != nil:
		l.t.Errorf("reading from %s: %v", addr, err)
		return false
	case rev < acked:
		l.t.Errorf("%s showed revision %d of %s after %d was acknowledged", addr, rev, path, acked)
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest[path] = max(l.latest[path], rev) // later reads must not return anything older
	l.reads++
	return true
}
