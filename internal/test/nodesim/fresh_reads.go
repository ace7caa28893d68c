package nodesim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// The load rarely sees a stale read. That needs a member with a read lease which has voted for a
// write, and learns the result only after another member has acknowledged it. So expectFreshReads
// holds back the packets to one node once a write is on its way, and reads right after the answer.

const (
	probeDir    = "/sim/probe"
	probeFile   = probeDir + "/file"
	probeRounds = 4
	probeWay    = 2 * time.Millisecond  // between servers, so that the votes leave later than the write
	probeLag    = 30 * time.Millisecond // longer than a durable write, and too short for a suspicion
)

// probeWrite is a way to change probeFile.
type probeWrite struct {
	name    string
	txn     *client.Txn
	deletes bool
}

// probeWrites returns the writes of one round.
func probeWrites() []probeWrite {
	set := func() *client.Txn { return new(client.Txn).Set(probeFile, client.Clobber, nil) }
	return []probeWrite{
		{"a creation", set(), false},
		{"a write", set(), false},
		{"a deletion", new(client.Txn).Del(probeFile, client.Clobber), true},
		{"a creation", set(), false},
		{"a range deletion", new(client.Txn).DelRange(client.Range{Dir: probeDir}, client.Clobber), true},
	}
}

// expectFreshReads changes a file at random nodes of a whole cluster. Each node has to show each
// change from the moment of its acknowledgement.
func (w *world) expectFreshReads() error {
	w.lengthenRoutes(w.layout.servers(), probeWay)
	defer w.setRoutes(w.layout.loss)
	ctx, cancel := context.WithTimeout(context.Background(), w.patience)
	defer cancel()

	var clients []*client.Client
	for _, name := range w.layout.withNodes() {
		c, err := w.dialNode(ctx, w.hosts[name])
		if err != nil {
			return err
		}
		defer c.Close()
		clients = append(clients, c)
	}

	for range probeRounds {
		for _, write := range probeWrites() {
			rev, err := w.commitWithLag(ctx, clients[w.rand.IntN(len(clients))], write.txn)
			if errors.Is(err, client.ErrOutcomeUnknown) {
				return nil // the node has copied the tree, and the file can still change
			}
			if err == nil {
				err = write.expectShown(ctx, clients, rev)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// commitWithLag commits a transaction. A random node receives it in time, and its result late.
func (w *world) commitWithLag(ctx context.Context, c *client.Client, txn *client.Txn) (rev int64, err error) {
	time.Sleep(3 * probeLag) // a member that lags all the time gets no read lease
	var commit sync.WaitGroup
	commit.Go(func() { rev, err = c.Commit(ctx, txn) })
	time.Sleep(probeWay / 2)

	nodes := w.layout.withNodes()
	late := string(nodes[w.rand.IntN(len(nodes))])
	w.lengthenRoutes(late, probeLag)
	commit.Wait()
	w.lengthenRoutes(late, probeWay)
	return rev, err
}

// lengthenRoutes lets each packet from a server to some hosts take longer than their distance.
func (w *world) lengthenRoutes(hosts string, by time.Duration) {
	for _, to := range hosts {
		for _, from := range without(w.layout.servers(), string(to)) {
			w.net.SetRoute(w.hosts[from].net, w.hosts[to].net, memnet.Route{Way: w.layout.roundTrip(from, to)/2 + by})
		}
	}
}

// expectShown reads the file with all clients at once, and expects the write of a revision.
func (p probeWrite) expectShown(ctx context.Context, clients []*client.Client, want int64) error {
	if p.deletes {
		want = client.Missing
	}
	errs := make([]error, len(clients))
	var reads sync.WaitGroup
	for i, c := range clients {
		reads.Go(func() {
			var rev int64
			if _, rev, errs[i] = c.Get(ctx, probeFile); errs[i] == nil && rev != want {
				errs[i] = fmt.Errorf("a stale read after %s: %s has revision %d; want %d", p.name, c.Addr(), rev, want)
			}
		})
	}
	reads.Wait()
	return errors.Join(errs...)
}
