package nodesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	megabit = 125_000 // in bytes a second

	weakOnset    = 10 * time.Second // for the others to notice a weak member
	weakMeasured = 5 * time.Second
	quickWrite   = 30 * time.Millisecond // the p99 after the onset; a sync takes up to 3 ms
	mostCopies   = 2                     // of the tree, by each weak member, during the load
)

// weakness is a cluster in which some members have narrow links, and its load.
type weakness struct {
	layout     layout
	capacities []int64 // of the weak members, in bytes a second
	rate, size int64   // writes a second, and the bytes of each
}

// drawWeakness returns a cluster with a spare, which would get the slot of an evicted member after
// 3 s. Each capacity is clearly above the load, or clearly below it.
func drawWeakness(seed uint64) weakness {
	r := rand.New(rand.NewPCG(seed, 1))
	k := weakness{rate: 20 + r.Int64N(60)}
	k.layout = layout{members: 3 + r.IntN(5), spares: 1, shortTimeout: true}
	k.layout.smallLog = r.IntN(2) == 0 || k.layout.members > 4 // a large cluster would replay the log for too long
	load := 3*megabit + r.Int64N(megabit)
	k.size = load / k.rate
	for range 1 + r.IntN((k.layout.members-1)/2) {
		capacity := megabit + r.Int64N(load/2-megabit)
		if r.IntN(4) == 0 {
			capacity = 3*load + r.Int64N(3*load)
		}
		k.capacities = append(k.capacities, capacity)
	}
	return k
}

// weakRun is a weakness while it runs, next to the usual clients and their checks.
type weakRun struct {
	*world
	weakness
	before        membership
	weak, healthy []*host
	overloaded    []*host          // the weak members whose capacity is below the load
	programs      []*client.Client // one for each of these, which began there and knows all members

	stopWriting context.CancelFunc
	writing     sync.WaitGroup
	writes      consistency.Notes[timedWrite]
}

// timedWrite is a write at a healthy member.
type timedWrite struct {
	took time.Duration
	err  error
}

// runWeakness narrows the links under load, and calls during. Then the load ends, and the cluster
// has to become whole on these links.
func runWeakness(t *testing.T, k weakness, seed uint64, during func(*weakRun) error) {
	s := on(k.layout).within(2 * time.Minute)
	o := runPlay(t, s, seed, func(w *world) ([]string, error) {
		r := &weakRun{world: w, weakness: k}
		for _, phase := range []func() error{
			w.begin, r.chooseMembers, r.dialPrograms, r.startWriting, r.narrowLinks,
			func() error { return during(r) }, r.endWriting, w.expectWhole, w.collect,
		} {
			if err := phase(); err != nil {
				return nil, fmt.Errorf("%d writes of %d bytes a second, capacities %d, at %v: %w",
					k.rate, k.size, k.capacities, w.now(), err)
			}
		}
		return nil, nil
	})
	if *showLog {
		t.Log("\n" + o.log)
	}
	if o.failure != nil {
		t.Fatal(describe(s, seed, o))
	}
}

// chooseMembers divides the members into weak and healthy ones.
func (r *weakRun) chooseMembers() error {
	err := r.administer(func(ctx context.Context, c *client.Client) (err error) {
		r.before, err = readMembership(ctx, c)
		return err
	})
	if err != nil {
		return err
	}
	var members []*host
	for _, name := range r.world.layout.withJournals() {
		isThere := func(id string) bool { return r.before.entry(id, ctl.Addr) == addrOf(name) }
		if slices.ContainsFunc(r.before.members, isThere) {
			members = append(members, r.hosts[name])
		}
	}
	r.rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	r.weak, r.healthy = members[:len(r.capacities)], members[len(r.capacities):]
	for i, h := range r.weak {
		if r.capacities[i] < r.rate*r.size {
			r.overloaded = append(r.overloaded, h)
		}
	}
	return nil
}

// dialPrograms connects a client to each overloaded member, and lets it read.
func (r *weakRun) dialPrograms() error {
	for _, h := range r.overloaded {
		c, err := client.Config{DialContext: r.desk.dial}.Dial(r.desk.ctx, addrOf(h.name))
		if err != nil {
			return err
		}
		r.programs, r.load.clients = append(r.programs, c), append(r.load.clients, c)
		go func() {
			for wait.Sleep(r.desk.ctx, pace) {
				_, _, _ = c.Get(r.desk.ctx, quietDir+"/file") // only its member counts
			}
		}()
	}
	return nil
}

// startWriting starts the load at two healthy members. It does not wait for answers.
func (r *weakRun) startWriting() error {
	var clients []*client.Client
	for _, h := range r.healthy[:2] {
		c, err := r.dialNode(r.desk.ctx, h)
		if err != nil {
			return err
		}
		clients, r.load.clients = append(clients, c), append(r.load.clients, c)
	}

	ctx, stop := context.WithCancel(r.desk.ctx)
	r.stopWriting = stop
	value := make([]byte, r.size)
	r.writing.Go(func() {
		for i := 0; wait.Sleep(ctx, time.Second/time.Duration(r.rate)); i++ {
			r.writing.Go(func() {
				begun := time.Now()
				_, err := clients[i%2].Set(r.desk.ctx, fmt.Sprint("/sim/weak/", i%8), client.Clobber, value)
				r.writes.Add(timedWrite{time.Since(begun), err})
			})
		}
	})
	return nil
}

func (r *weakRun) endWriting() error {
	r.stopWriting()
	r.writing.Wait()
	return nil
}

func (r *weakRun) narrowLinks() error {
	time.Sleep(time.Second)
	for i, h := range r.weak {
		r.log.add("STEP", fmt.Sprintf("the link of %c carries %d bytes a second", h.name, r.capacities[i]))
		h.net.SetCapacity(r.capacities[i])
	}
	return nil
}

// expectWrites lets a time pass, in which no write may fail, and the p99 has a limit.
func (r *weakRun) expectWrites(span, most time.Duration) error {
	time.Sleep(span)
	writes := r.writes.Take()
	for _, w := range writes {
		if w.err != nil {
			return fmt.Errorf("a write at a healthy member has failed after %v: %w", w.took, w.err)
		}
	}
	if want := r.rate * int64(span/time.Second) * 9 / 10; int64(len(writes)) < want {
		return fmt.Errorf("%d writes have ended in %v; want at least %d", len(writes), span, want)
	}
	slices.SortFunc(writes, func(a, b timedWrite) int { return cmp.Compare(a.took, b.took) })
	if p99 := writes[len(writes)*99/100].took; p99 > most {
		return fmt.Errorf("the p99 of writes at healthy members is %v; want at most %v", p99, most)
	}
	return nil
}

// expectHidden checks the cluster while the load lasts.
func (r *weakRun) expectHidden() error {
	if err := r.expectWrites(weakOnset, 2*time.Second); err != nil {
		return fmt.Errorf("at the onset: %w", err)
	}
	return errors.Join(r.expectWrites(weakMeasured, quickWrite), r.ask(r.healthy[0], r.checkSameMembers),
		r.ask(r.healthy[0], r.checkStatus), r.checkPrograms(), r.checkCopies())
}

// checkSameMembers returns an error if a slot, or the journals that count, have changed at any time.
func (r *weakRun) checkSameMembers(ctx context.Context, c *client.Client) error {
	now, err := readMembership(ctx, c)
	if err != nil {
		return err
	}
	for _, path := range append(slices.Clone(r.before.slots), ctl.Journals) {
		if was, is := r.before.files[path], now.files[path]; was.Rev == 0 || was != is {
			return fmt.Errorf("%s has changed from %+v to %+v", path, was, is)
		}
	}
	return nil
}

// checkStatus returns an error unless status names the overloaded members as behind, and no other one.
func (r *weakRun) checkStatus(ctx context.Context, c *client.Client) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	facts := health.Facts{Status: st, Addrs: make(map[string]string)}
	for _, id := range r.before.members {
		facts.Addrs[id] = r.before.entry(id, ctl.Addr)
	}
	verdict := health.Assess(facts)
	for _, h := range slices.Concat(r.weak, r.healthy) {
		isNamed := slices.ContainsFunc(verdict, func(f health.Finding) bool {
			return strings.Contains(f.Why, "far behind") && strings.Contains(f.Why, addrOf(h.name))
		})
		if want := slices.Contains(r.overloaded, h); isNamed != want {
			return fmt.Errorf("status names %c as behind: %v; want %v: %v", h.name, isNamed, want, verdict)
		}
	}
	return nil
}

// checkPrograms returns an error if a client has stayed at its overloaded member.
func (r *weakRun) checkPrograms() error {
	for i, h := range r.overloaded {
		if r.programs[i].Addr() == addrOf(h.name) {
			return fmt.Errorf("a client that knows all members is still at %c", h.name)
		}
	}
	return nil
}

func (r *weakRun) checkCopies() error {
	if n := strings.Count(r.log.String(), "fetching a snapshot"); n > mostCopies*len(r.overloaded) {
		return fmt.Errorf("%d overloaded members have copied the tree %d times", len(r.overloaded), n)
	}
	return nil
}

// Promise: slow-member-keeps-its-vote
func TestRandomWeakMembers(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		k := drawWeakness(seed)
		if seed == 0 { // the fixed seed gets a small cluster, since a large one can take a minute
			k = weakness{capacities: []int64{megabit}, rate: 50, size: 8000}
			k.layout = layout{members: 3, spares: 1, shortTimeout: true, smallLog: true}
		}
		runWeakness(t, k, seed, (*weakRun).expectHidden)
	})
}

// When a healthy member dies, writes wait until the weak one has caught up. Then they go at its
// speed, with its vote and its journal.
func TestQuorumNeedsWeakMember(t *testing.T) {
	testenv.SkipIfShort(t)
	k := weakness{layout: layout{members: 3, smallLog: true}, capacities: []int64{megabit}, rate: 50, size: 8000}
	runWeakness(t, k, 0, func(r *weakRun) error {
		if err := r.expectHidden(); err != nil {
			return err
		}
		dead := r.healthy[1]
		dead.cutPower()
		defer dead.start()
		r.countWritten(time.Second) // these may have had its vote
		var written []int64
		fits := int64(weakMeasured/time.Second) * megabit / k.size
		for range time.Minute / weakMeasured {
			if written = append(written, r.countWritten(weakMeasured)); slices.Max(written) >= fits/2 {
				return nil
			}
		}
		return fmt.Errorf("%d writes have succeeded in each %v; the link carries %d", written, weakMeasured, fits)
	})
}

// countWritten lets a time pass, and counts the writes that have succeeded.
func (r *weakRun) countWritten(span time.Duration) int64 {
	time.Sleep(span)
	return int64(len(slices.DeleteFunc(r.writes.Take(), func(w timedWrite) bool { return w.err != nil })))
}
