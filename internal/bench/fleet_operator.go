package main

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
)

const operatorBackoff = 200 * time.Millisecond

// uriOf returns the URI of a cluster.
func uriOf(addrs []string) string { return "doozer:?ca=" + strings.Join(addrs, "&ca=") }

// operator is the drill's own client. It redials quickly, so that its pauses do not count for the
// cluster. A registration replaces a lost session, so the number of files would hide a loss. A watch
// sees each deletion.
type operator struct {
	doozerClient

	mu      sync.Mutex
	deleted map[string]bool
	seen    int64 // the revision of the latest event
	err     error // of the watch
}

// markFile is written to learn that the watch has caught up.
const markFile = programsDir + "/mark"

func dialOperator(ctx context.Context, s *system) (*operator, error) {
	cfg := s.user.doozerConfig()
	cfg.MaxBackoff, cfg.Patient = operatorBackoff, true
	c, err := cfg.Dial(ctx, uriOf(s.addrs))
	if err != nil {
		return nil, err
	}
	w, err := c.Watch(ctx, programsDir+"/*", 0)
	if err != nil {
		c.Close()
		return nil, err
	}
	d := &operator{doozerClient: doozerClient{c}, deleted: make(map[string]bool)}
	go d.followDeletions(w)
	return d, nil
}

// followDeletions returns when the client is closed, or the watch fails.
func (c *operator) followDeletions(w *client.Watch) {
	for {
		e, err := w.Next()
		c.mu.Lock()
		c.seen, c.err = e.Rev, err
		if e.Del {
			c.deleted[e.Path] = true
		}
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// countMissing returns how many of all programs have been missing at some time.
func (c *operator) countMissing(ctx context.Context, programs int) (int, error) {
	mark, err := c.Set(ctx, markFile, client.Clobber, nil)
	if err != nil {
		return 0, err
	}
	files, _, err := c.Stat(ctx, programsDir)
	for ; err == nil; err = pauseFor(ctx, reportPeriod) {
		c.mu.Lock()
		seen, deleted, failed := c.seen, len(c.deleted), c.err
		c.mu.Unlock()
		if seen >= mark || failed != nil {
			return max(deleted, programs-(files-1)), failed
		}
	}
	return 0, err
}
