package peer

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// journalHost runs nodes one after the other, as a process does, next to a journal that reports
// everything as saved.
type journalHost struct {
	t       *testing.T
	cfg     Config
	journal string
	logs    logs

	diskHangs atomic.Bool // report sends nothing while this is set

	served  chan Started
	gaveUp  chan error
	waits   chan string        // the reasons to wait
	stop    context.CancelFunc // of the process
	running sync.WaitGroup
}

// newJournalHosts returns hosts for the members of one cluster. None is on.
func newJournalHosts(t *testing.T, n int) (hosts []*journalHost) {
	seeds := freeAddrs(t, n)
	for _, addr := range seeds {
		h := &journalHost{
			t:      t,
			cfg:    seekerConfig(addr, seeds, n),
			served: make(chan Started, 10),
			gaveUp: make(chan error, 10),
			waits:  make(chan string, 1000),
		}

		h.cfg.Addr, h.cfg.Recover, h.cfg.Log = addr, t.TempDir(), slog.New(slog.NewTextHandler(&h.logs, nil))
		h.cfg.Ready = func(s Started) { h.served <- s }
		h.cfg.Waiting = func(why proto.Wait) { h.waits <- why.For }
		h.cfg.GivesUp = func(why error) { h.gaveUp <- why }
		var err error
		h.journal, err = journal.CreateID(h.cfg.Recover, 0o700)
		assert.Equal(t, nil, err)
		t.Cleanup(func() {
			h.off()
			if t.Failed() {
				t.Logf("%s:\n%s", addr, &h.logs)
			}
		})
		hosts = append(hosts, h)
	}
	return hosts
}

// on starts the process.
func (h *journalHost) on() {
	ctx, stop := context.WithCancel(virtual.Context(h.t))
	h.stop = stop
	h.running.Go(func() {
		if err := Run(ctx, h.cfg); err != nil {
			h.t.Errorf("%s: %v", h.cfg.Addr, err)
		}
	})
}

// off ends the process at once.
func (h *journalHost) off() {
	if h.stop != nil {
		h.stop()
	}
	h.running.Wait()
}

// report reports that the journal has everything, until the test ends.
func (h *journalHost) report() {
	ctx := h.t.Context()
	report := func(c *client.Client) error {
		if h.diskHangs.Load() {
			return ctx.Err()
		}
		rev, err := c.Rev(ctx)
		if err != nil {
			return err
		}
		id, _, err := c.Get(ctx, ctl.ID)
		if err == nil {
			_, err = c.Set(ctx, ctl.Saved+"/"+h.journal, client.Clobber, formatSaved(rev, string(id)))
		}
		return err
	}

	go func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			c, err := client.Config{Pinned: true, Journal: h.journal, DialContext: virtual.Dialer(h.t)}.Dial(ctx,
				h.cfg.Addr)
			if err != nil {
				continue
			}
			for report(c) == nil {
				time.Sleep(20 * time.Millisecond)
			}
			c.Close()
		}
	}()
}

func (h *journalHost) await() Started {
	h.t.Helper()
	select {
	case s := <-h.served:
		return s
	case <-time.After(patience):
		h.t.Fatalf("%s does not serve", h.cfg.Addr)
		return Started{}
	}
}

// countRoutines returns how many goroutines run a function.
func countRoutines(function string) int {
	buf := make([]byte, 8<<20)
	return strings.Count(string(buf[:runtime.Stack(buf, true)]), function+"(")
}

// Nodes that give up at once do not copy the tree without pause.
func TestNextPause(t *testing.T) {
	var pauses []time.Duration
	pause := time.Duration(0)
	for range 9 {
		pause = nextPause(pause, time.Second)
		pauses = append(pauses, pause/time.Millisecond)
	}
	assert.Equal(t, []time.Duration{20, 40, 80, 160, 320, 640, 1280, 2000, 2000}, pauses)
	assert.Equal(t, time.Duration(0), nextPause(pause, shortLife))
}

// Two of three nodes lose their memory. The third one gives up its cluster, and nothing is left of
// it but the tree. Clients see that when the journals have it.
func TestSurvivorContinuesCluster(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		hosts := newJournalHosts(t, 3)
		var first []Started
		for _, h := range hosts {
			h.on()
		}
		for _, h := range hosts {
			first = append(first, h.await())
		}
		perNode := max(1, runtime.GOMAXPROCS(0)/2)
		onlyThreeNodes := func() bool {
			pollers := countRoutines("proto.(*Poller).Run")
			// 0: this system has none
			return countRoutines("peer.(*executor).run") == 3 && (pollers == 3*perNode || pollers == 0)
		}
		poll.Until(t, "three nodes run", onlyThreeNodes)
		c, err := client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), hosts[2].cfg.Addr)
		assert.Equal(t, nil, err)
		defer c.Close()
		_, err = c.Set(t.Context(), ctl.Durable, client.Clobber, []byte(ctl.DurableOffNow))
		assert.Equal(t, nil, err)
		rev, err := c.Set(t.Context(), "/a", client.Missing, []byte("1"))
		assert.Equal(t, nil, err)
		poll.Until(t, "the survivor has it", func() bool { _, at := first[2].Store.View().Get("/a"); return at == rev })

		for _, h := range hosts[:2] {
			h.off()
		}
		for _, h := range hosts[:2] {
			h.on()
		}
		why := <-hosts[2].gaveUp
		assert.T(t, errors.Is(why, errGivenUp), why)
		awaitRefusals(t, hosts)

		for _, h := range hosts {
			h.report()
		}
		for i, h := range hosts {
			s := h.await()
			assert.Equal(t, first[i].Addr, s.Addr)
			assert.NotEqual(t, first[i].ID, s.ID)
		}
		for _, h := range hosts {
			last := ""
			for len(h.waits) > 0 {
				why := <-h.waits
				assert.T(t, why != last || !strings.HasPrefix(why, "the journals: "), why) // each reason once
				last = why
			}
			assert.T(t, strings.HasPrefix(last, "the journals: "), last)
		}
		value, at, err := c.Get(t.Context(), "/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, "1", string(value))
		assert.Equal(t, rev, at)
		_, err = c.Set(t.Context(), "/a", at, []byte("2"))
		assert.Equal(t, nil, err)
		poll.Until(t, "nothing is left of the earlier nodes", onlyThreeNodes)
	})
}

// awaitRefusals waits until all nodes wait for the journals, and checks that they refuse clients.
func awaitRefusals(t *testing.T, hosts []*journalHost) {
	poll.Until(t, "all wait for the journals", func() bool {
		for _, h := range hosts {
			if h.logs.count("refusing clients") == 0 {
				return false
			}
		}
		return true
	})
	for _, h := range hosts {
		assert.Equal(t, 0, len(h.served))
		pinned, err := client.Config{Pinned: true, DialContext: virtual.Dialer(t)}.Dial(t.Context(), h.cfg.Addr)
		assert.Equal(t, nil, err)
		_, _, err = pinned.Get(t.Context(), "/a")
		assert.T(t, errors.Is(err, client.ErrReadonly), err)
		pinned.Close()
	}
}

// saveTree writes a tree to the journal, with other values of some files.
func (h *journalHost) saveTree(v store.View, changes map[string]string) {
	id, _ := v.Get(ctl.ID)
	head := &journal.Head{Cluster: h.cfg.Cluster, Id: string(id), Rev: v.Rev(), Time: time.Now().UnixNano()}
	if head.Cluster == "" {
		head.Cluster = DefaultCluster
	}

	err := journal.SaveSnapshot(journal.SnapshotPath(h.cfg.Recover, v.Rev()), head,
		func(yield func(store.File, error) bool) {
			files := make(map[string]store.File)
			v.Files(func(path string, value []byte, rev int64) bool {
				files[path] = store.File{Path: path, Value: value, Rev: rev}
				return true
			})
			for path, value := range changes {
				files[path] = store.File{Path: path, Value: []byte(value), Rev: v.Rev()}
			}
			for _, path := range slices.SortedFunc(maps.Keys(files), journal.ComparePaths) {
				if !yield(files[path], nil) {
					return
				}
			}
		})
	assert.Equal(h.t, nil, err)
}

// The power is cut while a host is replaced. The recovered cluster has members next to the journals
// of both journal groups. The one next to the lost journal is removed when the cluster serves, and
// so is its slot.
func TestRecoverDuringReplacement(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		hosts := newJournalHosts(t, 3)
		for _, h := range hosts {
			h.on()
		}

		var v store.View
		for _, h := range hosts {
			v = h.await().Store.View()
		}

		for _, h := range hosts {
			h.off()
		}
		const lost = "AAAAAAAAAAAAAAAA"
		a, b, c := hosts[0].journal, hosts[1].journal, hosts[2].journal
		for _, h := range hosts {
			h.saveTree(v, map[string]string{
				ctl.Journals: string(recovery.FormatGroups([]recovery.JournalGroup{
					{lost, a, c},
					{a, b, c},
				})),
				ctl.NodeFile("OLD", ctl.Addr):    hosts[1].cfg.Attach[1],
				ctl.NodeFile("OLD", ctl.Journal): lost,
			})
			h.on()
			h.report()
		}

		served := make(map[*journalHost]Started)
		for _, h := range hosts {
			served[h] = h.await()
		}

		for _, h := range hosts {
			poll.Until(t, "the slots are as before", func() bool {
				v := served[h].Store.View()
				groups, _ := recovery.GroupsOf(v)
				return len(groups) == 1 && len(registry.Slots(v)) == 3 && len(registry.Members(v)) == 3
			})
			pinned, err := client.Config{Pinned: true, DialContext: virtual.Dialer(t)}.Dial(t.Context(), h.cfg.Addr)
			assert.Equal(t, nil, err)
			_, err = pinned.Rev(t.Context())
			assert.Equal(t, nil, err)
			pinned.Close()
		}
	})
}

// Two nodes with one journal would count as two members that have ended. The second one waits for
// the first.
func TestSecondNodeWithJournal(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		first := newJournalHosts(t, 1)[0]
		first.on()
		first.await()
		second := newJournalHosts(t, 1)[0]
		second.cfg.Recover = first.cfg.Recover
		second.on()
		poll.Until(t, "it says why", func() bool { return second.logs.count(journal.ErrClaimed.Error()) > 0 })
		assert.Equal(t, 0, len(second.served))
		first.off()
		second.await()
	})
}

// The power is cut twice. Each time a new cluster has all locks, and grants new ones at once,
// because it refuses nodes of release 98bc8ec3. If it did not, such a node could have granted a
// lock in the fast mode that no disk has, so new ones wait for a lease. The recovery raises such a format,
// so that happens only once.
func TestLocksAfterPowerCut(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, mode := range map[string]struct {
		fast    bool
		changes map[string]string // of the tree of the new cluster
		wait    time.Duration
	}{
		"durable":        {},
		"fast":           {fast: true},
		"fast, format 1": {true, map[string]string{ctl.Format: "1"}, proto.DefaultLease},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				hosts := newJournalHosts(t, 3)
				var v store.View
				for _, h := range hosts {
					h.cfg.FastWrites = mode.fast
					h.on()
					h.report()
				}

				for _, h := range hosts {
					v = h.await().Store.View()
				}
				assert.Equal(t, store.Format, v.Format())
				changes := map[string]string{"/lock": "held"}
				maps.Copy(changes, mode.changes)
				for _, path := range []string{"/first", "/second"} {
					for _, h := range hosts {
						h.off()
					}
					for _, h := range hosts {
						h.saveTree(v, changes)
						h.on()
					}

					var s Started
					for _, h := range hosts {
						s = h.await()
					}

					served := time.Now()
					c, err := client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), s.Addr)
					assert.Equal(t, nil, err)
					defer c.Close()

					_, err = c.SetFor(t.Context(), path, client.Missing, nil, time.Hour) // waits as a lock does
					assert.Equal(t, nil, err)
					waited := time.Since(served)
					assert.T(t, waited >= mode.wait && waited < mode.wait+proto.DefaultLease/2, waited)
					_, rev, err := c.Get(t.Context(), "/lock")
					assert.T(t, err == nil && rev > 0, err)
					v, changes, mode.wait = s.Store.View(), nil, 0
				}
			})
		})
	}
}

// New ephemeral files wait until no client can believe in a lock that the recovery has lost.
// Registrations and all other writes continue.
func TestParkedGrants(t *testing.T) {
	r := start(t, testConfig())
	c := r.dial(t)
	s, err := c.NewSession(t.Context())
	assert.Equal(t, nil, err)
	_, err = s.Set(t.Context(), "/old", client.Missing, nil)
	assert.Equal(t, nil, err)
	poll.Until(t, "locks are granted", r.node.granting.Load)

	v := r.Store.View()
	id := r.file(ctl.ID)
	set := func(path, value string) { // as the members do
		m, err := store.EncodeSet(path, []byte(value), client.Clobber)
		assert.Equal(t, nil, err)
		w := api.NewWaiter()
		assert.T(t, r.node.inbox.addProposals([]api.Proposal{{Mutation: m, To: w}}))
		r.node.Hurry()
		_, err = w.Await(t.Context())
		assert.Equal(t, nil, err)
	}
	set(ctl.Begun, "OLDER "+id+" 1 serving")
	set(ctl.Journals, "J1")
	set(ctl.Saved+"/J1", string(formatSaved(1<<60, id)))
	assert.T(t, !recovery.MayGrant(r.Store.View()) && recovery.MayGrant(v))
	r.node.granting.Store(false)
	held := &r.node.parkedForLocks
	held.mu.Lock()
	held.ended = false
	held.mu.Unlock()

	_, err = s.Set(t.Context(), "/old", client.Clobber, []byte("2"))
	assert.Equal(t, nil, err)
	_, err = c.Set(t.Context(), "/plain", client.Missing, nil)
	assert.Equal(t, nil, err)
	server, err := c.Register(t.Context(), "/workers", "a", []byte("a:1"))
	assert.Equal(t, nil, err)
	defer server.Close(t.Context())
	_, err = c.SetFor(t.Context(), "/services/web/a", client.Clobber, []byte("a:1"), time.Hour)
	assert.Equal(t, nil, err)
	granted := make(chan error, 2)
	go func() {
		_, err := s.Set(t.Context(), "/services/db/primary", client.Missing, []byte("a:1"))
		granted <- err
	}()
	go func() {
		_, err := c.Set(t.Context(), "/lock/2011", client.Missing, []byte(s.Name()))
		granted <- err
	}()
	poll.Until(t, "both are held", func() bool {
		held.mu.Lock()
		defer held.mu.Unlock()
		return len(held.waiting) == 2
	})
	assert.Equal(t, "", r.file("/services/db/primary"))
	go r.node.releaseGrants(t.Context())
	assert.Equal(t, 0, len(granted))
	set(ctl.Begun, "OLDER "+id+" 1 serving granting")
	for range 2 {
		assert.Equal(t, nil, <-granted)
	}
}

// A member was cut off before recovery was turned on, and the others have recovered the cluster
// since. It gives up its tree when it meets one of them.
func TestCutOffBeforeRecovery(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		seeds := freeAddrs(t, 2)
		cfg := seekerConfig(seeds[0], seeds, 2)
		cfg.Log = slog.New(slog.DiscardHandler)
		gaveUp, served := make(chan error, 1), make(chan Started, 1)
		cfg.GivesUp = func(why error) { gaveUp <- why }
		cfg.Ready = func(s Started) { served <- s }
		life, stop := context.WithCancel(virtual.Context(t))
		ended := make(chan error, 1)
		go func() { ended <- Run(life, cfg) }()
		defer func() {
			stop()
			assert.Equal(t, nil, <-ended)
		}()

		other := start(t, seekerConfig(seeds[1], seeds, 2))
		<-served
		poll.Until(t, "both are members", func() bool { return len(other.members()) == 2 })
		root := other.file(ctl.ID)
		other.kill(t)
		l, err := netenv.Listen(virtual.Context(t), seeds[1])
		assert.Equal(t, nil, err)
		defer l.Close()

		next := recovery.State{
			Root:    root,
			Cluster: "NEXT",
			First:   1 << 60,
			Rev:     1 << 60,
			Groups:  []recovery.JournalGroup{{"A", "B"}},
		}

		go answerHellos(l,
			&handshake.Identity{
				ID:      handshake.NewID(),
				Release: "v1",
				Cluster: DefaultCluster,
				Alpha:   512,
				Addr:    l.Addr().String(),
				Secrets: access.Open(),
				Stage:   proto.Stage_TREE,
				Offer: func(*proto.Hello) *proto.Offer {
					return &proto.Offer{Quorum: true, State: handshake.EncodeState(next)}
				},
			})

		select {
		case why := <-gaveUp:
			assert.T(t, errors.Is(why, errContinued), why)
		case <-time.After(patience):
			t.Fatal("it keeps its tree")
		}
	})
}

// formatSaved returns a journal's report that it has saved a cluster's tree up to rev.
func formatSaved(rev int64, cluster string) []byte {
	return ctl.SavedReport{Rev: rev, Cluster: cluster, Format: store.Format}.Bytes()
}
