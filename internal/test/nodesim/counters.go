package nodesim

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/store"
)

// This file checks that a write happens once, though clients and nodes send it again.

// startCounter starts a client in a process, which increments a counter until ctx ends. Few faults
// would hit the moment between a write and its answer, so this client also loses answers itself.
func (w *world) startCounter(ctx context.Context, name string, p *process) error {
	dialing, cancel := context.WithTimeout(p.ctx, w.patience)
	defer cancel()
	loser := &answerLoser{process: p, rand: seeded.New(w.seed + uint64(len(w.load.counters)))}
	c, err := client.Config{DialContext: loser.dial, Patient: true}.Dial(dialing, strings.Join(w.layout.seeds(), ","))
	if err != nil {
		return err
	}

	counter := &consistency.Counter{Name: name}
	w.load.counters = append(w.load.counters, counter)
	w.load.running.Go(func() {
		defer c.Close()
		for wait.Sleep(ctx, loser.rand.Duration(2*pace)) {
			limited, cancel := context.WithTimeout(ctx, requestTime)
			_ = counter.Increment(limited, c) // the counter has what counts
			cancel()
		}
	})
	return nil
}

// answerLoser connects a client, and loses a quarter of the answers about counters with their
// connections. The client then stays away for up to longestAbsence, so that a restart or a recovery
// can come before its next attempt.
type answerLoser struct {
	process *process
	rand    seeded.Rand
	returns atomic.Int64 // when the client may connect again, in Unix nanoseconds
}

const longestAbsence = 3 * time.Second

func (l *answerLoser) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if !wait.Sleep(ctx, time.Until(time.Unix(0, l.returns.Load()))) {
		return nil, ctx.Err()
	}
	conn, err := l.process.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &losingConn{Conn: conn, loser: l}, nil
}

// losingConn is a connection of an answerLoser.
type losingConn struct {
	net.Conn
	loser     *answerLoser
	losesNext atomic.Bool
}

// Write implements net.Conn.
func (c *losingConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(consistency.Counters)) && c.loser.rand.IntN(4) == 0 {
		c.losesNext.Store(true)
	}
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *losingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.losesNext.Load() {
		return n, err
	}
	c.loser.returns.Store(time.Now().Add(c.loser.rand.Duration(longestAbsence)).UnixNano())
	c.Close()
	return 0, net.ErrClosed
}

// collectCounters reads the files of the counters, after the load has ended.
func (w *world) collectCounters() error {
	w.seen.counters = w.load.counters
	return w.administer(func(ctx context.Context, c *client.Client) (err error) {
		w.seen.counted, err = consistency.ReadCounters(ctx, c)
		return err
	})
}

// checkCounters finds writes that were applied twice, or whose effect contradicts their response.
func (o *observed) checkCounters() (wrong consistency.Problems) {
	var mayLose []consistency.Rollback
	if o.fast {
		mayLose = o.rollbacks
	}
	for _, counter := range o.counters {
		wrong = append(wrong, counter.Check(o.counted, mayLose)...)
	}
	return wrong
}

// compareOutcomes returns an error unless all nodes have the same table of outcomes up to rev. Later
// rows do not count, because periodic writes can be on their way to a distant node at each comparison.
func (w *world) compareOutcomes(rev int64) error {
	var first []byte
	for i, name := range w.layout.withNodes() {
		table := outcomesUpTo(rev, w.hosts[name].tree.Load().View().EncodeOutcomes())
		if i == 0 {
			first = table
		}
		if !bytes.Equal(table, first) {
			return fmt.Errorf("the table of outcomes differs at %c: it has %d bytes, and the first one %d",
				name, len(table), len(first))
		}
	}
	return nil
}

// outcomesUpTo cuts an encoded table of outcomes before its first row above rev. store/outcomes_copy.go
// describes the encoding.
func outcomesUpTo(rev int64, table []byte) []byte {
	at, end := binary.Uvarint(table)
	for end < len(table) {
		numbers := end + len(store.WriteKey{})
		distance, distanceLen := binary.Uvarint(table[numbers:])
		if at += distance; at > uint64(rev) {
			break
		}
		_, codeLen := binary.Uvarint(table[numbers+distanceLen:])
		end = numbers + distanceLen + codeLen
	}
	return table[:end]
}
