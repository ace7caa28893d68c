package consensus

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// readLeaseTime is the default length of a read lease.
const readLeaseTime = DefaultFill / 4 * 3

// readsAtOnce sends a read to node id, and reports whether it was answered at once and without a
// message.
func (c *cluster) readsAtOnce(id ID, key uint64) bool {
	before := c.sent
	c.ms[id].Read(c.now, key)
	c.run()
	return c.ended(id, key) != nil && c.sent == before
}

func (c *cluster) mayRead(id ID) bool { return c.now < c.ms[id].ReadUntil() }

func TestReadLeasesAnswerReadsWithNoMessage(t *testing.T) {
	for _, ids := range [][]ID{{"a"}, {"a", "b"}, {"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		c := newCluster(t, 64, ids...)
		for i, id := range ids {
			c.propose(id, uint64(i+1))
			c.run()
			c.mustEnd(id, uint64(i+1), OK)
		}
		for i, id := range ids {
			assert.T(t, c.mayRead(id), ids, id)
			assert.T(t, c.readsAtOnce(id, uint64(100+i)), ids, id)
		}
	}
}

// TestWriteWaitsForHolder: a write that one member cannot know is acknowledged only after that
// member's read leases have ended.
func TestWriteWaitsForHolder(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(_, to ID, msg *Message) bool { return to == "c" && msg.Kind != Beat && msg.Kind != Grant }
	c.propose("a", 1)
	for range 200 {
		c.pass(time.Millisecond)
		if c.ended("a", 1) != nil {
			break
		}
		assert.Equal(t, 0, len(c.logs["b"]), "learned, and c may not know")
	}
	c.mustEnd("a", 1, OK)
	assert.T(t, !c.mayRead("c"), "reads what is no more")
	assert.T(t, c.mayRead("a") || !c.readsAtOnce("a", 2))
}

// TestSilentHolder: writes wait for a silent holder as long as a read lease lasts, and no longer.
func TestSilentHolder(t *testing.T) {
	c := newCluster(t, 256, "a", "b", "c")
	c.kill("b")
	at := c.now
	c.propose("a", 1)
	for c.ended("a", 1) == nil && c.now-at < int64(time.Second) {
		c.pass(time.Millisecond)
	}
	c.mustEnd("a", 1, OK)
	took := time.Duration(c.now - at)
	assert.T(t, took < readLeaseTime+10*time.Millisecond, took)
}

// TestGapInHoldIsGrantorsToJudge: c's requests take so long that its holds end, and a writes
// without c. The grants for these requests include the seqn of that write, though c had sent them
// before its read lease ended.
func TestGapInHoldIsGrantorsToJudge(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	asked, open := c.now, false
	var told []int64
	c.drop = func(from, to ID, msg *Message) bool {
		switch {
		case from == "c" && msg.Kind == Beat && !open:
			msg.Num = 0 // the request is delayed
		case from == "c" && msg.Kind == Beat:
			msg.Num = asked
		case to == "c" && msg.Kind == Grant && open:
			told = append(told, msg.Lo)
		case to == "c":
			return msg.Kind != Beat
		}
		return false
	}

	c.pass(2 * readLeaseTime)
	c.propose("a", 1)
	c.pass(DefaultFill / 2) // a heartbeat tells c that it has to skip
	c.mustEnd("a", 1, OK)
	open = true
	c.pass(DefaultFill / 2)
	assert.T(t, len(told) > 0)
	for _, seen := range told {
		assert.Equal(t, c.logs["a"][0].Seqn, seen)
	}
	assert.Equal(t, int64(0), c.ms["c"].ReadUntil())
}

// TestReadLeaseIsAsLongAsTheGrantorSays: a member with a longer fill does not count a grant for
// longer than its grantor holds it.
func TestReadLeaseIsAsLongAsTheGrantorSays(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	cfg := &c.ms["c"].cfg
	cfg.Fill, cfg.ReadLease = 4*cfg.Fill, 4*cfg.ReadLease
	c.pass(2 * DefaultFill)
	assert.T(t, c.mayRead("c"))
	c.drop = func(from, to ID, _ *Message) bool { return from == "c" || to == "c" }
	c.propose("a", 1)
	for c.ended("a", 1) == nil {
		c.pass(time.Millisecond)
	}
	c.mustEnd("a", 1, OK)
	assert.T(t, !c.mayRead("c"))
}

// TestReadLeaseOutlastsAShorterOne: when the RTT to a holder becomes shorter, so do its new read
// leases. It may still count an earlier, long one. So the hold must last.
func TestReadLeaseOutlastsAShorterOne(t *testing.T) {
	c, _ := newRegions(t)
	a := c.ms["a"]
	b := a.byID["b"]
	a.onReadLeaseRequest(b, 1)
	long := b.held.until
	assert.T(t, long-a.now > int64(DefaultFill), long-a.now)

	b.NoteAnswer(a.now)
	a.onReadLeaseRequest(b, 2)
	assert.Equal(t, long, b.held.until)
}

// TestReadLeasesEndBeforeARecovery: however high the RTT is, and whatever a grantor says, a member
// counts a read lease for no longer than a node waits before it recovers the cluster.
func TestReadLeasesEndBeforeARecovery(t *testing.T) {
	for preferReads, waits := range map[bool]time.Duration{false: 500 * time.Millisecond, true: 750 * time.Millisecond} {
		c, _ := newRegions(t)
		a := c.ms["a"]
		a.cfg.PreferReads = preferReads
		b := a.byID["b"]
		for range 16 {
			b.NoteAnswer(a.now - int64(time.Minute))
		}
		a.advanceClock(a.now + int64(time.Second)) // the first answer after a pause does not change the RTT
		a.onGrant(b, &Message{Kind: Grant, Num: a.now, Round: int64(time.Hour)})

		longest := scaleDuration(time.Duration(b.granted.until-a.now), 1/(1-ClockError))
		assert.T(t, longest > int64(waits)/2 && longest < scaleDuration(waits, 1/(1+ClockError)), longest)
	}
}

// TestNoReadLeaseForTheDeaf: a member that some other member does not hear gets no read lease. So a
// broken link delays writes by no more than fill.
func TestNoReadLeaseForTheDeaf(t *testing.T) {
	c := newCluster(t, 1024, "a", "b", "c")
	c.drop = func(from, to ID, _ *Message) bool { return from == "b" && to == "c" || from == "c" && to == "b" }
	c.pass(time.Second)
	assert.T(t, !c.mayRead("b") && !c.mayRead("c"))
	c.propose("a", 1)
	c.pass(2 * time.Millisecond)
	c.mustEnd("a", 1, OK)
}

// TestReadLeaseWithoutMajority: an isolated node reads as long as its grants last, and no longer.
func TestReadLeaseWithoutMajority(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.kill("b")
	c.kill("c")
	assert.T(t, c.mayRead("a"))
	c.now += int64(readLeaseTime)
	assert.T(t, !c.mayRead("a"))
}

func TestNoReadLeases(t *testing.T) {
	m, err := New(Config{Self: "a", ReadLease: -1}, State{
		Configs: []Membership{{From: 1, Members: []ID{"a", "b", "c"}}},
	})
	assert.Equal(t, nil, err)
	m.LinkUp(1, "b")
	m.Step(2, "b", []Message{{Kind: Beat, IDs: []ID{"a"}, Num: 1}})
	m.Tick(int64(DefaultFill))
	var out Output
	m.Take(&out)
	for _, o := range out.Messages {
		for _, msg := range o.Msgs {
			grants, requests := msg.Kind == Grant && msg.Round != 0, msg.Kind == Beat && msg.Num > 0
			assert.T(t, !grants && !requests, msg)
		}
	}
}

// TestVotesNameHolders tests the holder rule with votes only, as the coordinator counts them.
func TestVotesNameHolders(t *testing.T) {
	var c coordinator
	c.propose([]byte("v"))
	a, b, d := 0, 1, 3
	holds := func(places ...int) (s members) {
		for _, i := range places {
			s = s.with(i)
		}
		return s
	}
	assert.T(t, !c.vote(a, 1, holds(b, d), 4))
	assert.T(t, !c.vote(b, 1, holds(a, d), 4))
	assert.T(t, !c.vote(2, 1, holds(a, b, d), 4), "a quorum, and d has not voted")
	assert.T(t, !c.vote(a, 1, holds(b), 4))
	assert.T(t, !c.vote(b, 1, holds(a, d), 4), "doubled")
	assert.T(t, !c.vote(b, 1, holds(a), 4))
	assert.T(t, !c.vote(b, 1, holds(a, d), 4), "late: it did not hold d once, and what it grants later tells of this")
	assert.T(t, c.vote(2, 1, holds(a), 4))

	c = coordinator{}
	c.propose([]byte("v"))
	assert.T(t, !c.vote(a, 1, holds(d), 4))
	assert.T(t, !c.vote(b, 1, holds(d), 4))
	assert.T(t, !c.vote(2, 1, holds(d), 4))
	assert.T(t, c.vote(d, 1, 0, 4), "every holder has voted")
}

func TestDefaultAndLimitOfReadLease(t *testing.T) {
	for given, want := range map[time.Duration]time.Duration{
		0: readLeaseTime, time.Millisecond: time.Millisecond, -1: -1, time.Hour: DefaultFill,
	} {
		assert.Equal(t, want, Config{ReadLease: given}.withDefaults().ReadLease)
	}
}

// TestReadLeasesOnDemand: a member requests read leases while it reads, and for a while after.
// Without reads, no write waits for it. The first read asks the others, and the next one needs no
// message.
func TestReadLeasesOnDemand(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	for _, m := range c.ms {
		m.cfg.LeaseIdle = 4 * DefaultFill
	}

	holders := func() (ids []ID) {
		for _, id := range c.ids {
			if c.mayRead(id) {
				ids = append(ids, id)
			}
		}
		return ids
	}

	for range 3 {
		c.pass(6 * DefaultFill)
		assert.Equal(t, []ID(nil), holders())
		assert.T(t, !c.ms["a"].byID["b"].MayBeFar(), "a still measures how soon b answers")

		now := c.now
		assert.T(t, !c.readsAtOnce("b", 1))
		c.mustEnd("b", 1, OK)
		assert.Equal(t, now, c.ms["b"].Due())
		c.ms["b"].Tick(c.now)
		c.run()
		assert.Equal(t, []ID{"b"}, holders())
		assert.T(t, c.readsAtOnce("b", 2))
		assert.Equal(t, now, c.now)

		for range 10 {
			c.pass(3 * DefaultFill)
			assert.Equal(t, []ID{"b"}, holders())
			c.ms["b"].NoteReads(c.now) // it reads without the machine
		}
	}
}

// Neither a late GRANT nor a pause of the holder moves the end of a read lease.
func TestReadLeaseCountsFromItsRequest(t *testing.T) {
	for readAt, counts := range map[int64]bool{45 * ms: true, 47 * ms: false} {
		m := newBetweenConfigs(t)
		m.Step(20*ms, "b", []Message{{Kind: Grant, Num: ms, Round: 50 * ms}})
		assert.Equal(t, 46*ms, m.ReadUntil())
		m.Read(readAt, 1)
		assert.Equal(t, counts, hasAnswered(m), readAt)
	}
}

func TestHigherRoundWaitsForHolder(t *testing.T) {
	var c coordinator
	c.open(2)
	c.rsvp(0, 2, 1, []byte("x"), 3)
	c.rsvp(1, 2, 0, nil, 3)
	c.vote(0, 2, 0, 3)
	assert.T(t, !c.vote(1, 2, members(0).with(2), 3), "the holder has not voted")
	assert.T(t, c.vote(2, 2, 0, 3))
}
