package nodesim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// ledger is the load of incidents, in which the history need not be linearizable. A client at each
// node creates files durably, and never changes them. So any tree or disk shows which writes it has.
type ledger struct {
	fresh    consistency.Notes[receipt] // not yet in receipts
	receipts []receipt
	waivers  []waiver
	began    int64                  // the highest revision at which a cluster began that readLedger has seen
	avoided  atomic.Pointer[string] // the hosts at which no client writes
}

const ledgerDir = "/sim/ledger"

// receipt is an acknowledged write of the ledger.
type receipt struct {
	path          string
	host          rune
	cluster       string
	rev           int64
	call, returns time.Duration
}

func (r receipt) String() string {
	return fmt.Sprintf("revision %d of %s, acknowledged by %c at %.3f", r.rev, r.cluster, r.host, r.returns.Seconds())
}

// waiver is a time in which a person has broken the assumptions for the writes at some hosts.
type waiver struct {
	step        // allowLoss or allowSplit
	from, until time.Duration
}

// endWaivers ends all waivers that still last.
func (l *ledger) endWaivers(now time.Duration) {
	for i := range l.waivers {
		l.waivers[i].until = min(l.waivers[i].until, now)
	}
}

// isWaived reports whether a waiver of one of some kinds covers a write.
func (l *ledger) isWaived(r receipt, kinds ...action) bool {
	return slices.ContainsFunc(l.waivers, func(v waiver) bool {
		return slices.Contains(kinds, v.action) && strings.ContainsRune(v.hosts, r.host) &&
			r.returns >= v.from && r.call < v.until
	})
}

// startLedger starts the clients of the ledger.
func (w *world) startLedger() {
	ctx, stop := context.WithCancel(context.Background())
	w.load.stop = stop
	for _, name := range w.layout.withNodes() {
		w.load.running.Go(func() {
			pauses := rand.New(rand.NewPCG(w.seed, uint64(name)))
			for wait.Sleep(ctx, 1+time.Duration(pauses.Int64N(int64(2*pace)))) {
				if avoided := w.ledger.avoided.Load(); avoided == nil || !strings.ContainsRune(*avoided, name) {
					_ = w.writeLedger(w.hosts[name]) // only receipts count
				}
			}
		})
	}
}

// writeLedger creates a file at the node on a host, and notes the receipt.
func (w *world) writeLedger(h *host) error {
	r := receipt{path: fmt.Sprintf("%s/%c-%d", ledgerDir, h.name, w.now()), host: h.name, call: w.now()}
	return w.askWithin(2*time.Second, h, func(ctx context.Context, c *client.Client) error {
		id, began, err := c.Get(ctx, ctl.ID)
		if err != nil {
			return err
		}
		r.rev, err = c.Durable().Commit(ctx,
			new(client.Txn).Compare(ctl.ID, client.Revision, client.Equal, began).Set(r.path, client.Missing, nil))
		if err != nil {
			return err
		}
		r.cluster, r.returns = string(id), w.now()
		w.ledger.fresh.Add(r)
		w.moments.announce(awaitWrite)
		return nil
	})
}

// readLedger takes the new receipts, and then reads the cluster's id and the files at a host.
func (w *world) readLedger(h *host) (cluster string, files tree, err error) {
	w.ledger.receipts = append(w.ledger.receipts, w.ledger.fresh.Take()...)
	err = w.ask(h, func(ctx context.Context, c *client.Client) error {
		id, began, err := c.Get(ctx, ctl.ID)
		if err == nil {
			cluster, w.ledger.began = string(id), max(w.ledger.began, began)
			files, err = readTree(ctx, c, ledgerDir+"/*")
		}
		return err
	})
	return cluster, files, err
}

// expectLedger waits until the node on a host serves, and checks its files against the receipts.
func (w *world) expectLedger(h *host) error {
	var cluster string
	var files tree
	err := w.eventually(func() (err error) {
		cluster, files, err = w.readLedger(h)
		return err
	})
	if err != nil {
		return fmt.Errorf("%c does not serve after %v: %w%s", h.name, w.patience, err, w.problems())
	}
	return errors.Join(w.ledger.checkOrder(), w.ledger.checkKept(h.name, cluster, files))
}

// expectHeld returns an error if the node on a host lacks a file that noteHeldFiles has found there.
func (w *world) expectHeld(h *host) error {
	return w.eventually(func() error {
		_, files, err := w.readLedger(h)
		for _, file := range h.held {
			if _, kept := files[file]; err == nil && !kept {
				return fmt.Errorf("the cluster lacks %s, which %c had on disk", file, h.name)
			}
		}
		return err
	})
}

// checkKept returns an error if a node lacks a write. No waiver covers those of its own cluster.
func (l *ledger) checkKept(host rune, cluster string, files tree) error {
	for _, r := range l.receipts {
		_, kept := files[r.path]
		if !kept && (r.cluster == cluster || !l.isWaived(r, allowLoss, allowSplit)) {
			return fmt.Errorf("%c lacks a durable write: %v", host, r)
		}
	}
	return nil
}

// checkOrder returns an error if a write has no higher revision than one that had returned before.
// Then two clusters serve, or a restore has taken fencing tokens back.
func (l *ledger) checkOrder() error {
	receipts := slices.DeleteFunc(slices.Clone(l.receipts), func(r receipt) bool { return l.isWaived(r, allowSplit) })
	for i, later := range receipts {
		for _, r := range receipts[:i] {
			if r.returns < later.call && r.rev >= later.rev {
				return fmt.Errorf("two clusters serve, or revisions fell: %v, and then %v", r, later)
			}
		}
	}
	return nil
}

// expectAboveAll does what the status on a host asks for after a split brain. The next write then
// has to be above those of both sides, whatever the waivers are.
func (w *world) expectAboveAll(h *host) error {
	if err := w.expectLedger(h); err != nil {
		return err
	}
	highest := w.ledger.began
	for _, r := range w.ledger.receipts {
		highest = max(highest, r.rev)
	}
	return w.eventually(func() error {
		if err := w.raiseIfAsked(h); err != nil {
			return err
		}
		return w.ask(h, func(ctx context.Context, c *client.Client) error {
			rev, err := c.Rev(ctx)
			if err == nil && rev < highest {
				return fmt.Errorf("the revisions stay below %d", highest)
			}
			return err
		})
	})
}

// closeLedger does the last checks of an incident. The cluster is whole, and the load has ended.
func (w *world) closeLedger() error {
	for _, name := range w.layout.withNodes() {
		if err := errors.Join(w.expectLedger(w.hosts[name]), w.expectNoConflict(w.hosts[name])); err != nil {
			return err
		}
	}
	for _, name := range w.layout.withJournals() + backupHost {
		err := w.eventually(func() error { // a journal finds and repairs damage in the background
			_, err := latestTree(w.hosts[name].disk.Image())
			return err
		})
		if err != nil {
			return fmt.Errorf("the journal on %c stays damaged: %w", name, err)
		}
		if err := w.hosts[name].expectHeldFiles(); err != nil {
			return err
		}
	}
	return w.expectEqualTrees()
}
