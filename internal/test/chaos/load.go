package main

import (
	"context"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// pace is the time between two operations of a worker.
const pace = 4 * time.Millisecond

// worker uses the files of the keyring, and records what it sees.
type worker struct {
	*campaign
	id     int
	drawer *consistency.Drawer
}

// newWorker returns a worker with the next id.
func (c *campaign) newWorker() *worker {
	id := c.workers
	c.workers++
	return &worker{campaign: c, id: id, drawer: consistency.NewDrawer(c.seed, id)}
}

// doOperation does one operation and waits for its result, so it may outlast the load by opTime.
func (w *worker) doOperation(one *client.Client) error {
	w.checking.RLock()
	defer w.checking.RUnlock()
	ctx, cancel := context.WithTimeout(context.Background(), opTime)
	defer cancel()
	return w.drawer.Do(ctx, one, &w.keys, w.now, &w.ops)
}
