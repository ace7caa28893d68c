package nodesim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/memnet"
)

// scenario is a cluster, and what happens to it once it is whole.
type scenario struct {
	layout layout
	steps  []step

	// patience is how long the cluster may take to get over faults that have ended.
	patience time.Duration
}

// world is a scenario while it runs. One goroutine does the steps.
type world struct {
	layout    layout
	seed      uint64
	patience  time.Duration
	rand      *rand.Rand // for the steps
	began     time.Time
	log       *sharedLog
	net       memnet.Network
	hosts     map[rune]*host
	desk      *process       // of the operator, and of the clients that reach every host
	admin     *client.Client // the operator's
	ledger    ledger
	addresses addresses
	alarms    consistency.Notes[string] // see expectNoAlarm
	load      load
	moments   moments

	slots        int        // how many the operator wants
	change       chan error // the result of the step that runs in the background; nil: there is none
	modes        modes
	marks        []marked
	timesSpoiled bool // see setClock
	lifetime     lifetime
	writer       *steadyWriter
	sessions     []*client.Session // see holdSessions
	seen         observed
}

// outcome is the result of a run.
type outcome struct {
	failure error    // nil: every check has passed
	steps   []string // that were begun, with their times
	log     string
	seen    observed
}

// firstDay is the time at which each run begins. Changes before 2026 would have no times.
var firstDay = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

// run runs a scenario in virtual time, and checks what its clients have seen. The seed draws the
// operations of the clients, and what faults do to the disks.
func run(t *testing.T, s scenario, seed uint64) outcome {
	return runPlay(t, s, seed, func(w *world) ([]string, error) { return w.play(s.steps) })
}

// runPlay is run with a function in place of world.play.
func runPlay(t *testing.T, s scenario, seed uint64, play func(*world) ([]string, error)) (o outcome) {
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(firstDay))
		w := newWorld(s, seed)
		defer w.close()
		o.steps, o.failure = play(w)
		o.log, o.seen = w.log.String(), w.seen
		o.seen.keepsWatches, o.seen.changesMode = s.keepsWatches(), has(s.steps, useFastMode, useDurableMode)
	})
	if o.failure == nil {
		o.failure = cmp.Or(checkDigests(o.log, s.steps), o.seen.check())
	}
	return o
}

func newWorld(s scenario, seed uint64) *world {
	l := s.layout
	w := &world{
		layout:    l,
		seed:      seed,
		net:       memnet.Network{Seed: seed},
		patience:  s.patience,
		rand:      rand.New(rand.NewPCG(seed, 0)),
		began:     time.Now(),
		hosts:     make(map[rune]*host),
		slots:     l.members,
		addresses: addresses{now: make(map[string]string)},
		modes:     newModes(l.fast),
	}
	w.log = &sharedLog{now: w.now, notice: w.noticeLine}
	for _, name := range l.servers() + clientHosts + "x" + otherHost {
		h := &host{world: w, name: name, net: w.net.AddHost(ipOf(name)), disk: memdisk.New(w.rand.Uint64())}
		h.repairDisk()
		w.hosts[name] = h
	}
	w.placeHosts()
	w.desk = w.hosts['x'].newProcess("client")
	return w
}

// now returns the time since the run began.
func (w *world) now() time.Duration { return time.Since(w.began) }

// play begins the cluster, does the steps, and collects what the clients have seen. It returns the
// steps that it has begun, and the first failure.
func (w *world) play(steps []step) (begun []string, err error) {
	if err := w.begin(); err != nil {
		return nil, fmt.Errorf("before the first step: %w", err)
	}
	for _, s := range steps {
		w.log.add("STEP", s.String())
		if s.action != passTime {
			begun = append(begun, fmt.Sprintf("%8.3f %v", w.now().Seconds(), s))
		}
		if err := w.do(s); err != nil {
			return begun, fmt.Errorf("%v: %w", s, err)
		}
	}
	return begun, w.collect()
}

// begin starts all services, and then the load.
func (w *world) begin() (err error) {
	for i, name := range w.layout.idOrder {
		if err := w.hosts[name].writeJournalID(strings.Repeat(string(rune('A'+i)), 16)); err != nil {
			return err
		}
	}
	for _, name := range w.layout.withJournals() {
		w.hosts[name].start()
	}
	if w.admin, err = w.dialCluster(w.desk); err != nil {
		return err
	}
	if w.layout.founderAlone {
		for w.slots = 1; w.slots < w.layout.members; {
			if err := w.do(addSlot.on("")); err != nil {
				return err
			}
		}
	}
	if _, err := w.write(quietDir+"/file", "quiet"); err != nil {
		return err
	}

	for _, name := range w.layout.servers() {
		w.hosts[name].start()
	}
	if err := w.expectWhole(); err != nil {
		return err
	}
	if w.layout.ledger {
		w.startLedger()
		return nil
	}
	return w.startLoad()
}

// close ends all goroutines.
func (w *world) close() {
	w.load.close()
	if w.admin != nil {
		w.admin.Close()
	}
	w.desk.kill()
	for _, h := range w.hosts {
		h.cutPower()
	}
	time.Sleep(10 * time.Minute) // longer than every time limit
}

// dialCluster returns a client in a process, which uses any node.
func (w *world) dialCluster(p *process) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(p.ctx, w.patience)
	defer cancel()
	cfg := client.Config{DialContext: p.dial, Patient: true}
	cfg.Persistent = w.seed%4 != 0 // scripts have the seed 0, and expect sessions without any doubt
	return cfg.Dial(ctx, strings.Join(w.layout.seeds(), ","))
}

// dialNode returns a client that uses only the node on a host, and only one connection.
func (w *world) dialNode(ctx context.Context, h *host) (*client.Client, error) {
	cfg := client.Config{DialContext: w.desk.dial, Pinned: true, Keepalive: client.DefaultKeepalive}
	return cfg.Dial(ctx, addrOf(h.name))
}

// requestTime limits a request. It is longer than a node takes to give up a durable write.
const requestTime = 15 * time.Second

// ask calls do with a new connection to the node on a host.
func (w *world) ask(h *host, do func(context.Context, *client.Client) error) error {
	return w.askWithin(requestTime, h, do)
}

// askWithin is ask with a time limit.
func (w *world) askWithin(limit time.Duration, h *host, do func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	c, err := w.dialNode(ctx, h)
	if err != nil {
		return err
	}
	defer c.Close()
	return do(ctx, c)
}

// eventually calls try until it succeeds, for the time w.patience. It returns the last error.
func (w *world) eventually(try func() error) error {
	end := time.Now().Add(w.patience)
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := try()
		if err == nil || time.Now().After(end) {
			return err
		}
		time.Sleep(pause)
	}
}

// administer calls do with the operator's client until it succeeds, as eventually does.
func (w *world) administer(do func(context.Context, *client.Client) error) error {
	return w.eventually(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), requestTime)
		defer cancel()
		return do(ctx, w.admin)
	})
}

// write writes a file durably.
func (w *world) write(path, value string) (rev int64, err error) {
	err = w.administer(func(ctx context.Context, c *client.Client) (err error) {
		rev, err = c.Durable().Set(ctx, path, client.Clobber, []byte(value))
		return err
	})
	return rev, err
}

// tree has files by their paths.
type tree map[string]consistency.Change

// readTree returns the files that match a glob.
func readTree(ctx context.Context, c *client.Client, glob string, opts ...client.ReadOption) (tree, error) {
	files := make(tree)
	for f, err := range c.Walk(ctx, glob, opts...) {
		if err != nil {
			return nil, err
		}
		files[f.Path] = consistency.Change{Rev: f.Rev, Path: f.Path, Value: string(f.Value)}
	}
	return files, nil
}
