package nodesim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// load is the clients that run during all steps.
type load struct {
	processes []*process
	clients   []*client.Client
	watchers  []*consistency.Watcher
	counters  []*consistency.Counter
	stop      context.CancelFunc // ends the operations and the locks, but not the watches
	running   sync.WaitGroup

	keys    consistency.Keyring
	ops     consistency.Notes[consistency.Op]
	grants  consistency.Notes[consistency.Grant]
	permits consistency.Notes[consistency.Grant] // of the semaphore
	heads   consistency.Notes[head]
	release chan struct{} // the holder of the lock receives from it, and releases the lock early
	served  atomic.Int64  // how many seconds had a write that was acknowledged
}

// pace is the longest pause between two operations of a client.
const pace = 200 * time.Millisecond

// startLoad starts a client for each node that reads and writes only there. Each of clientHosts
// gets a client that uses any node: it reads and writes, watches, and competes for a lock.
func (w *world) startLoad() error {
	l := &w.load
	ctx, stop := context.WithCancel(context.Background())
	l.stop, l.release = stop, make(chan struct{})
	if err := w.createLastingSessions(); err != nil {
		return err
	}
	l.running.Go(func() { w.renewLastingSessions(ctx) })
	for id, name := range clientHosts {
		p := w.hosts[name].newProcess("client")
		l.processes = append(l.processes, p)
		c, err := w.dialCluster(p)
		if err != nil {
			return err
		}
		l.clients = append(l.clients, c)

		watcher := &consistency.Watcher{Name: fmt.Sprintf("the watcher on %c", name), One: c}
		l.watchers = append(l.watchers, watcher)
		go watcher.Run(p.ctx)
		l.running.Go(func() { w.operate(ctx, id, func() (*client.Client, error) { return c, nil }) })
		l.running.Go(func() { w.compete(ctx, id, c, w.holdLock) })
		if w.layout.semaphore {
			w.startSemaphoreLoad(ctx, id, c)
		}
		if err := w.startCounter(ctx, string(name), p); err != nil {
			return err
		}
	}

	for i, name := range w.layout.withNodes() {
		l.running.Go(func() { w.operateAt(ctx, len(clientHosts)+i, w.hosts[name]) })
	}
	l.running.Go(func() { w.countServed(ctx) })
	return nil
}

// close ends all clients.
func (l *load) close() {
	if l.stop != nil {
		l.stop()
	}
	for _, c := range l.clients {
		c.Close()
	}
	for _, p := range l.processes {
		p.kill()
	}
}

// operate does random operations until ctx ends, each with the client that connect returns.
func (w *world) operate(ctx context.Context, id int, connect func() (*client.Client, error)) {
	drawer := consistency.NewDrawer(w.seed, id)
	pauses := rand.New(rand.NewPCG(w.seed, ^uint64(id)))
	for wait.Sleep(ctx, time.Duration(pauses.Int64N(int64(pace)))) {
		if c, err := connect(); err == nil {
			limited, cancel := context.WithTimeout(ctx, requestTime)
			var done consistency.Notes[consistency.Op]
			_ = drawer.Do(limited, c, &w.load.keys, w.now, &done) // the history has what counts
			cancel()
			for _, o := range done.Take() {
				w.noteOp(o)
			}
		}
	}
}

// noteOp adds an operation that has just returned to the history.
func (w *world) noteOp(o consistency.Op) {
	o.Durable = o.Durable || w.modes.isDurableSince(o.Call)
	w.load.ops.Add(o)
	if o.Durable && o.Verb != consistency.Get && o.Out == consistency.Done {
		w.moments.announce(awaitWrite)
	}
}

// operateAt is operate with the node on a host. So a node that is cut off from the others still
// gets reads and writes.
func (w *world) operateAt(ctx context.Context, id int, h *host) {
	var c *client.Client
	hangUp := func() {
		if c != nil {
			c.Close()
		}
	}
	defer hangUp()

	w.operate(ctx, id, func() (_ *client.Client, err error) {
		limited, cancel := context.WithTimeout(ctx, requestTime)
		defer cancel()
		if c != nil {
			if _, err := c.Rev(limited, client.Local()); err == nil {
				return c, nil
			}
		}
		hangUp()
		c, err = w.dialNode(limited, h)
		return c, err
	})
}

// sendWrite begins a write of a new file at the node on a host. So a script can be sure that a
// write waits during a fault, whatever the other clients do.
func (w *world) sendWrite(h *host) {
	name := fmt.Sprintf("%c-%d", h.name, w.now())
	o := consistency.Op{Node: string(h.name), Verb: consistency.Set, Rev: client.Clobber, Call: w.now()}
	o.Path, o.Value = consistency.Tree+name, name
	w.load.running.Go(func() {
		err := w.ask(h, func(ctx context.Context, c *client.Client) (err error) {
			o.At, err = c.Set(ctx, o.Path, o.Rev, []byte(o.Value))
			return err
		})
		if o.Returns = w.now(); err != nil {
			o.Out, o.At, o.Returns = consistency.Unknown, 0, consistency.Never
		}
		w.noteOp(o)
	})
}

// countServed counts the seconds in which the cluster acknowledges a write, until ctx ends.
func (w *world) countServed(ctx context.Context) {
	for wait.Sleep(ctx, time.Second) {
		limited, cancel := context.WithTimeout(ctx, time.Second)
		if _, err := w.admin.Set(limited, "/sim/served", client.Clobber, nil); err == nil {
			w.load.served.Add(1)
		}
		cancel()
	}
}
