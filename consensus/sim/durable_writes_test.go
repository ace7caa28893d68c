package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
)

// The tests in this file measure durable writes between regions. Each member has a journal, which
// saves an entry when the member applies it, and tells the other members at once.

// TestWritesBetweenRegions: with three sites, durable writes take at most 1.4 times the round trip
// to the nearest majority, in the mean of the sites. Neither they nor watches take longer than with
// a leader at the best site.
func TestWritesBetweenRegions(t *testing.T) {
	for _, tt := range []struct {
		name         string
		trips        [][]int64
		write, watch int64 // the limits of the means, in milliseconds
	}{
		{"three regions", threeRegions, 50, 50},
		{"continents", continents, 130, 140},
		{"five regions", fiveRegions, 123, 123},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newJournaledSites(t, 1, tt.trips)
			check := func() {
				write, watch := h.means(t)
				assert.T(t, write <= tt.write && watch <= tt.watch, write, watch)
			}
			h.writeAlone(t, 6)
			check()
			h.writeSteadily(t, 10, 6*time.Second, h.allSites()...)
			check()
		})
	}
}

// TestMainWriterNominates: a far member that writes nearly alone needs only its nearest majority.
// When the others begin to write, they do not wait for it.
func TestMainWriterNominates(t *testing.T) {
	h := newJournaledSites(t, 1, continents)
	h.writeSteadily(t, 20, 2*time.Second, 2)
	write, _ := h.means(t)
	assert.T(t, write <= 150, write)

	h.startWriters(20, 5*time.Second, 2)
	h.writeSteadily(t, 20, 2*time.Second, 0)
	h.writes = slices.DeleteFunc(h.writes, func(w *timedWrite) bool { return w.site != 0 })
	write, _ = h.means(t)
	assert.T(t, write <= 80, write)
}

// TestDeathsBetweenRegions: all sites read, and write every 20 ms. One falls silent. If that is
// the far one, the others do not pause. Otherwise they pause for less than a second, and only
// writes that were forwarded to the dead member fail, within that time.
func TestDeathsBetweenRegions(t *testing.T) {
	for _, tt := range []struct {
		trips  [][]int64
		pauses []int64 // the limit if that site dies, in milliseconds
	}{
		{threeRegions, []int64{600, 280, 40}},
		{continents, []int64{850, 450, 45}},
	} {
		for dead, limit := range tt.pauses {
			h := newJournaledSites(t, 1, tt.trips)
			h.writeEvery(20*ms, 3*time.Second)
			h.startReaders(3*time.Second, func(int, int64) {})
			h.advance(t, time.Second)
			died := h.c.Now()
			h.c.Kill(dead, true)
			h.advance(t, 3*time.Second)
			for _, site := range slices.Delete(h.allSites(), dead, dead+1) {
				pause := h.longestPause(site, died)
				t.Logf("%v: site %d dies, and site %d pauses for %s", tt.trips, dead, site, formatTime(pause))
				assert.T(t, pause <= limit*ms, pause)
			}
			for _, w := range h.writes {
				if w.site != dead && w.seqn == 0 {
					assert.T(t, dead == 0 && w.site == 2 && w.ended > 0 && w.ended < died+limit*ms, dead, *w)
				}
			}
		}
	}
}

// TestLostPacketsFailNoWrite: a far member keeps its forwarded writes while lost packets hold up
// its link to the member that nominates them.
func TestLostPacketsFailNoWrite(t *testing.T) {
	h := newJournaledSites(t, 1, continents)
	h.loss, h.jitter = 0.002, 2*ms
	h.c.After(4000*ms, func() { h.holdUp(0, 2, 600*ms) })
	h.writeSteadily(t, 20, 8*time.Second, h.allSites()...)
	h.means(t)
}

// TestHeldUpLinks: after a lost packet nobody fills slots, and the far member keeps forwarding. If
// the packet was between that member and the one that does not nominate for it, no write waits.
func TestHeldUpLinks(t *testing.T) {
	for _, tt := range []struct {
		from, to      int
		span, longest int64 // of the silence and of a write, in milliseconds
	}{
		{1, 2, 300, 240},
		{2, 1, 300, 240},
		{1, 0, 115, 340},
	} {
		h := newJournaledSites(t, 1, continents)
		h.writeEvery(20*ms, 3*time.Second)
		h.advance(t, time.Second)
		h.writes = nil
		clear(h.sent)
		for range 3 {
			h.holdUp(tt.from, tt.to, h.ways(tt.from, tt.to)+tt.span*ms)
			h.advance(t, 710*time.Millisecond)
		}
		h.advance(t, time.Second)
		for _, w := range h.writes {
			took := h.answeredAt(w) - w.begun
			assert.T(t, took <= tt.longest*ms, tt, w.site, formatTime(took))
		}
		assert.T(t, h.sent[sentKind{0, consensus.Invite}] == 0 && h.sent[sentKind{2, consensus.Nominate}] == 0, tt)
	}
}

// TestFewPacketsOnLongLinks: a far member sends a heartbeat each fill/2, and fewer while all write.
// It shares no vote with members that have a nearer majority.
func TestFewPacketsOnLongLinks(t *testing.T) {
	h := newJournaledSites(t, 1, threeRegions)
	beatsInASecond := func() int {
		clear(h.sent)
		clear(h.sharedVotes)
		h.advance(t, time.Second)
		return h.sent[sentKind{2, consensus.Beat}] / 2
	}
	assert.T(t, beatsInASecond() <= 32, h.sent)
	h.writeEvery(20*ms, 2*time.Second)
	h.advance(t, time.Second)
	assert.T(t, beatsInASecond() <= 16, h.sent)
	assert.T(t, h.sharedVotes[[2]int{2, 0}] == 0 && h.sharedVotes[[2]int{0, 2}] > 0, h.sharedVotes)
}

// TestZonesForwardNothing: a member that is a few milliseconds further away than the others
// nominates its writes, so they survive the death of another member. No vote is shared.
func TestZonesForwardNothing(t *testing.T) {
	h := newJournaledSites(t, 1, [][]int64{{}, {1}, {6, 6}})
	h.writeSteadily(t, 20, time.Second, h.allSites()...)
	assert.Equal(t, 0, h.sent[sentKind{2, consensus.Forward}])
	assert.Equal(t, 0, len(h.sharedVotes))
}

// journaledSites is a cluster with one member at each site.
type journaledSites struct {
	unevenHardware
	rand    *rand.Rand
	sites   int
	jitter  int64
	loss    float64           // of frames; as with TCP, one is sent again, and the later ones wait
	arrives map[[2]int]int64  // when the last frame from one member to another one does
	applied []map[int64]int64 // when each member applied each write
	writes  []*timedWrite

	sent        map[sentKind]int // the messages so far
	sharedVotes map[[2]int]int   // from one member to another one
}

// sentKind is a kind of message from a member.
type sentKind struct {
	from int
	kind consensus.Kind
}

// timedWrite is a write at a site. Its seqn is 0 if it failed, or has not ended.
type timedWrite struct {
	site               int
	begun, ended, seqn int64
}

func newJournaledSites(t *testing.T, seed uint64, trips [][]int64) *journaledSites {
	t.Helper()
	h := &journaledSites{rand: rand.New(rand.NewPCG(seed, 0)), sites: len(trips), arrives: map[[2]int]int64{}}
	h.sent, h.sharedVotes = map[sentKind]int{}, map[[2]int]int{}
	var places []int
	for site := range trips {
		places = append(places, site)
		h.applied = append(h.applied, map[int64]int64{})
	}
	h.unevenHardware = unevenHardware{step: 10 * us, ways: regions(trips, places...), slow: -1}
	var err error
	h.c, err = NewMeasured(Params{Seed: seed, Members: h.sites}, h)
	assert.Equal(t, nil, err)
	for site := range trips {
		h.pulse(site, int64(time.Second)+h.rand.Int64N(int64(time.Second)))
	}
	h.advance(t, 2*time.Second)
	return h
}

// pulse lets a member write once a second, as a node does.
func (h *journaledSites) pulse(site int, first int64) {
	h.c.After(first, func() {
		if !h.c.nodes[site].dead {
			h.c.Write(site, 100, func(int64) {})
			h.pulse(site, int64(time.Second))
		}
	})
}

func (h *journaledSites) Applied(node int, seqn int64) { h.applied[node][seqn] = h.c.Now() }

func (h *journaledSites) Send(from, to int, msgs []consensus.Message) int64 {
	for _, msg := range msgs {
		h.sent[sentKind{from, msg.Kind}]++
		if msg.Kind == consensus.Vote && msg.Flag {
			h.sharedVotes[[2]int{from, to}]++
		}
	}
	at, path := h.c.Now()+h.ways(from, to)+span(h.rand, 0, h.jitter), [2]int{from, to}
	if chance(h.rand, h.loss) {
		at += h.ways(from, to)*5/2 + 20*ms
	}
	h.arrives[path] = max(h.arrives[path], at)
	return h.arrives[path]
}

// holdUp lets nothing arrive on a link for a time, as after a lost packet.
func (h *journaledSites) holdUp(from, to int, d int64) { h.arrives[[2]int{from, to}] = h.c.Now() + d }

func (h *journaledSites) write(site int) {
	w := &timedWrite{site: site, begun: h.c.Now()}
	h.writes = append(h.writes, w)
	h.c.Write(site, 100, func(seqn int64) { w.ended, w.seqn = h.c.Now(), seqn })
}

// writeAlone lets the sites write in random order, one write at a time.
func (h *journaledSites) writeAlone(t *testing.T, count int) {
	t.Helper()
	h.writes = nil
	for _, i := range h.rand.Perm(count * h.sites) {
		h.write(i % h.sites)
		h.advance(t, time.Duration(span(h.rand, 250*ms, 450*ms)))
	}
}

// writeEvery lets all living sites write at an interval.
func (h *journaledSites) writeEvery(interval int64, d time.Duration) {
	for at := int64(0); at < int64(d); at += interval {
		h.c.After(at, func() {
			for site := range h.sites {
				if !h.c.nodes[site].dead {
					h.write(site)
				}
			}
		})
	}
}

// startWriters lets sites write at random times, rate times a second each, whatever the answers
// take.
func (h *journaledSites) startWriters(rate float64, d time.Duration, sites ...int) {
	h.atRandomTimes(rate, d, sites, h.write)
}

// atRandomTimes calls do for each living one of the sites, rate times a second.
func (h *journaledSites) atRandomTimes(rate float64, d time.Duration, sites []int, do func(site int)) {
	over := h.c.Now() + int64(d)
	var next func(site int)
	next = func(site int) {
		h.c.After(int64(h.rand.ExpFloat64()/rate*float64(time.Second)), func() {
			if h.c.Now() < over && !h.c.nodes[site].dead {
				do(site)
				next(site)
			}
		})
	}
	for _, site := range sites {
		next(site)
	}
}

// writeSteadily is startWriters, and keeps the writes after the first two seconds.
func (h *journaledSites) writeSteadily(t *testing.T, rate float64, d time.Duration, sites ...int) {
	t.Helper()
	h.startWriters(rate, 2*time.Second+d, sites...)
	h.advance(t, 2*time.Second)
	h.writes = nil
	h.advance(t, d+time.Second)
}

func (h *journaledSites) allSites() []int { return []int{0, 1, 2, 3, 4}[:h.sites] }

// shownAt returns when a site has applied a write, and knows that a majority has saved it.
func (h *journaledSites) shownAt(site int, w *timedWrite) int64 {
	var known []int64
	for member := range h.sites {
		if at, ok := h.applied[member][w.seqn]; ok {
			known = append(known, at+h.ways(member, site))
		}
	}
	slices.Sort(known)
	return max(h.applied[site][w.seqn], known[h.sites/2])
}

// answeredAt returns when the client of a write has its answer.
func (h *journaledSites) answeredAt(w *timedWrite) int64 { return max(w.ended, h.shownAt(w.site, w)) }

// means returns the mean times, in milliseconds, until a write is answered and until watches at the
// other sites have it. Each site that writes has the same weight.
func (h *journaledSites) means(t *testing.T) (write, watch int64) {
	t.Helper()
	var each []int64
	for site := range h.sites {
		var count, writes, watches int64
		for _, w := range h.writes {
			if w.site != site {
				continue
			}
			assert.T(t, w.seqn > 0, "a write failed at site", site)
			count++
			writes += h.answeredAt(w) - w.begun
			for other := range h.sites {
				if other != site {
					watches += (h.shownAt(other, w) - w.begun) / int64(h.sites-1)
				}
			}
		}
		if count > 0 {
			each = append(each, inMillis(writes/count))
			write, watch = write+writes/count, watch+watches/count
		}
	}
	write, watch = inMillis(write/int64(len(each))), inMillis(watch/int64(len(each)))
	t.Logf("writes take %d ms, at each site %v; watches %d ms", write, each, watch)
	return write, watch
}

// longestPause returns the longest time without an answer to a write at a site, from a moment on.
func (h *journaledSites) longestPause(site int, from int64) (longest int64) {
	var answers []int64
	for _, w := range h.writes {
		if w.site == site && w.seqn > 0 {
			answers = append(answers, h.answeredAt(w))
		}
	}
	slices.Sort(answers)
	for _, at := range answers {
		longest, from = max(longest, at-from), max(from, at)
	}
	return longest
}
