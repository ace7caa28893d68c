package robustness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/seeded"
)

const (
	// requestTimeout replaces the checker's 200 ms. On a slow machine, most writes would end with
	// an unknown outcome, and each of these can double the search for an order.
	requestTimeout = time.Minute

	// watchTime replaces the checker's 500 ms, after which its clients begin a new watch. On a slow
	// machine, these watches would take all the time, and end before their first event.
	watchTime = 2 * time.Second

	// The traffic goes on for so many changes before the first fault, and after each one.
	changesBetween = 50
)

// scenario is what a run does.
type scenario struct {
	name    string // of the traffic
	traffic traffic.Traffic
	faults  []fault
	rand    seeded.Rand // draws their victims and times
}

// history is what a run has recorded, with the revisions of Doozer.
type history struct {
	scenario
	happened []string // the faults
	reports  []report.ClientReport
	changes  []change
}

// record runs a scenario on a new cluster, which keeps its files in a folder. After an error, the
// history has what was recorded until then.
func record(ctx context.Context, dir string, s scenario) (h *history, err error) {
	ctx, cancel := context.WithTimeout(ctx, *patience)
	defer cancel()
	h = &history{scenario: s}
	c, err := newCluster(ctx, dir, slices.ContainsFunc(s.faults, func(f fault) bool { return f.cutsLinks }))
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	c.rand = s.rand
	if err := c.open(ctx); err != nil {
		return h, err
	}
	w, err := newWitness(ctx, c.observer)
	if err != nil {
		return h, err
	}

	clients := client.NewSet(identity.NewIDProvider(), time.Now())
	err = h.drive(ctx, c, w, clients)
	h.reports = clients.Reports()
	if err == nil {
		err = c.awaitWitness(ctx, w)
	}
	if h.changes, _ = w.seen(); err != nil {
		return h, err
	}
	return h, markRevoked(ctx, c.nodes.Admin, h.changes)
}

// awaitWitness waits until the witness has the latest change.
func (c *cluster) awaitWitness(ctx context.Context, w *witness) error {
	rev, err := latestAt(ctx, c.witness, c.observer)
	if err != nil {
		return err
	}
	return w.await(ctx, func(changes []change) bool { return changes[len(changes)-1].Rev >= rev })
}

// drive runs the traffic and the faults, in the way of the checker's own tests: a watch at each
// server follows all keys, up to a last write after the traffic.
func (h *history) drive(ctx context.Context, c *cluster, w *witness, clients *client.ClientSet) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first, err := clients.NewClient(c.endpoints())
	if err != nil {
		return err
	}
	if _, err := first.Get(ctx, "key"); err != nil { // shows the checker that there are no keys
		return err
	}

	last, watched := make(chan int64, 1), make(chan error, 1)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: c.endpoints(), MaxRevisionChan: last, ClientSet: clients,
		})
	}()

	var loops sync.WaitGroup
	finish := make(chan struct{})
	err = h.startTraffic(ctx, &loops, c.endpoints(), clients, finish)
	if err == nil {
		err = h.disturb(ctx, c, w)
	}
	if close(finish); err != nil {
		cancel()
	}
	loops.Wait()

	awaitProgress(ctx, first)
	last <- writeLast(ctx, first)
	select {
	case failed := <-watched:
		return cmp.Or(err, failed)
	case <-ctx.Done():
		return cmp.Or(err, fmt.Errorf("the watches of all keys have not reached the end: %w", ctx.Err()))
	}
}

// awaitProgress waits until a quiet watch reports its progress, or ctx ends. So each history has such
// a report, also if the traffic has left no pause for one.
func awaitProgress(ctx context.Context, c *client.RecordingClient) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for a := range c.Watch(ctx, "", 0, true, true, false) {
		if a.IsProgressNotify() {
			cancel()
		}
	}
}

// writeLast returns the revision of a new write, or 1 if ctx ends first. The checker needs a
// successful write after all failed ones.
func writeLast(ctx context.Context, c *client.RecordingClient) int64 {
	for try := 0; ctx.Err() == nil; try++ {
		if a, err := c.Put(ctx, "tombstone", fmt.Sprint(try)); err == nil {
			return a.Header.Revision
		}
		wait.Sleep(ctx, poll)
	}
	return 1
}

// startTraffic starts the checker's clients, which run until finish is closed.
func (h *history) startTraffic(
	ctx context.Context, loops *sync.WaitGroup, endpoints []string, clients *client.ClientSet, finish <-chan struct{},
) error {
	profile := traffic.KeyValueMedium
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), int(profile.MaximalQPS))
	keys, objects := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	writes := traffic.RunTrafficLoopParam{
		QPSLimiter: limiter, IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		KeyStore:                           keys, Storage: objects, Finish: finish,
	}
	watches := traffic.RunWatchLoopParam{
		Config: traffic.WatchDefault, QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish,
		Logger: zap.NewNop(),
	}

	// Both kinds of traffic get the compactions of Kubernetes, which are at revisions from answers.
	// The other loop draws random numbers. Two of these can lie between the same two changes, and
	// the model has no revisions for them.
	compaction := traffic.CompactionDefault
	compactions := traffic.RunCompactLoopParam{Period: compaction.Period, Finish: finish}
	return errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, loops, &profile, endpoints, clients, h.traffic, writes),
		traffic.SimulateWatchTraffic(ctx, loops, &watches.Config, endpoints, clients, h.traffic, watches),
		traffic.SimulateCompactionTraffic(ctx, loops, &compaction, endpoints, clients, traffic.Kubernetes, compactions),
	)
}

// disturb injects the faults. Each one meets a cluster that serves, and has taken writes since the
// previous one.
func (h *history) disturb(ctx context.Context, c *cluster, w *witness) error {
	for _, f := range h.faults {
		if err := w.awaitMore(ctx, changesBetween); err != nil {
			return err
		}
		what, err := f.inject(ctx, c)
		if h.happened = append(h.happened, what); err == nil {
			err = c.awaitService(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return w.awaitMore(ctx, changesBetween)
}
