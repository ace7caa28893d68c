package sim

import (
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/consensus"
)

// The scripts in this file test read leases in difficult schedules. A stale read
// makes the cluster fail.

// withReadLeases boots a healthy cluster of three, and runs it until all have read leases of that
// length, or of the default length for 0.
func withReadLeases(t *testing.T, length int64) *Cluster {
	t.Helper()
	p := healthy(3, 0)
	p.ReadLease, p.PDirect, p.LeaseIdle = length, 1, always
	c := newScript(p)
	c.run(c.now+100*ms, nil)
	for _, n := range c.nodes {
		if n.clock(c.now) >= n.until {
			t.Fatalf("%s holds no read lease", n.id)
		}
	}
	return c
}

// alone cuts all paths to and from a node, without notice.
func (c *Cluster) alone(n *node) {
	for _, x := range c.nodes {
		if x != n {
			c.cutPath(x, n)
			c.cutPath(n, x)
		}
	}
}

// readAll reads at all nodes regularly for a time, and counts the reads that were answered at once.
func (c *Cluster) readAll(span, every int64, nodes ...int) (direct, all int) {
	before := c.tally.Leased
	for end := c.now + span; c.now < end && c.err == nil; {
		for _, i := range nodes {
			c.read(c.nodes[i], nil)
			all++
		}
		c.run(c.now+every, nil)
	}
	return c.tally.Leased - before, all
}

// TestScriptReadLease: every healthy member answers reads without a message, also soon after a
// write, and while others write now and then.
func TestScriptReadLease(t *testing.T) {
	c := withReadLeases(t, 0)
	direct, all := c.readAll(200*ms, 100*us, 0, 1, 2)
	assert.Equal(t, all, direct)
	for i := range 200 {
		c.after(int64(i)*5*ms, func() { c.propose(c.nodes[i%3], mutation{op: opSet, rev: clobber}, nil) })
	}
	direct, all = c.readAll(1000*ms, 100*us, 0, 1, 2)
	assert.Equal(t, nil, c.err)
	t.Logf("beside 200 writes a second %d of %d reads are answered at once", direct, all)
	if direct*10 < all*9 {
		t.Errorf("beside 200 writes a second only %d of %d reads are answered at once", direct, all)
	}
}

// TestScriptReadLeaseLasts: a member that reads keeps its read leases, although no read reaches its
// machine. One that does not has none.
func TestScriptReadLeaseLasts(t *testing.T) {
	p := healthy(3, 0)
	p.PDirect = 1
	c := newScript(p)
	c.read(c.nodes[1], nil)
	c.run(c.now+5*ms, nil)
	direct, all := c.readAll(4000*ms, 20*ms, 1)
	assert.Equal(t, nil, c.err)
	assert.Equal(t, all, direct)
	direct, _ = c.readAll(1, 1, 0)
	assert.Equal(t, 0, direct)
}

// TestScriptReadLeaseGap: a request for a read lease is late. It was sent within the previous read
// lease, and arrives after that has ended at the grantor, and after a write that the requesting
// node does not know. The grant must not let that node read the state before the write. A read
// lease has to last for longer than the 35 ms between two heartbeats of an idle cluster, and to end
// before its holder is considered dead.
func TestScriptReadLeaseGap(t *testing.T) {
	c := withReadLeases(t, 50*ms)
	length, h := c.p.readLeaseLength(), c.nodes[0]
	for _, x := range c.nodes[1:] {
		c.withholdKinds(kindsOf(consensus.Beat), h, x)
		c.withholdKinds(allKinds&^kindsOf(consensus.Grant), x, h)
	}

	begun := c.now
	c.run(begun+length*115/100, nil)
	write := c.propose(c.nodes[1], mutation{op: opSet, rev: clobber}, nil)
	c.run(begun+length*12/10, nil)
	assert.Equal(t, consensus.OK, write.status)
	assert.T(t, write.end != 0)
	for _, x := range c.nodes[1:] {
		c.releasePackets(h.index, x.index)
	}

	grants := 0
	for range 100 {
		c.readAll(50*us, 50*us, 0)
		if h.clock(c.now) < h.until {
			grants++
		}
	}

	assert.Equal(t, nil, c.err)
	assert.Equal(t, 0, grants)
	for _, x := range c.nodes[1:] {
		c.releasePackets(x.index, h.index)
	}

	read := c.read(h, nil)
	c.run(c.now+c.p.Fill, nil)
	assert.Equal(t, nil, c.err)
	assert.Equal(t, write.mut.id, read.got[0].val)
}

// setWorstClocks gives a holder the slowest possible clock, and all other nodes the fastest.
func (c *Cluster) setWorstClocks(holder int) {
	for i, n := range c.nodes {
		rate := 1 + consensus.ClockError
		if i == holder {
			rate = 1 - consensus.ClockError
		}
		n.offset += int64((n.rate - rate) * float64(c.now))
		n.rate = rate
	}
}

// TestScriptClocks isolates a holder with the slowest possible clock, while its grantors have the
// fastest. One of them writes when their holds end, and the holder receives reads until its read
// lease ends. The write starts at different times.
func TestScriptClocks(t *testing.T) {
	step, around := 20*us, ms
	for at := -around; at < around; at += step {
		p := healthy(3, 0)
		p.DelayLo, p.DelayHi, p.TickLo, p.TickHi = 10*us, 20*us, 50*us, 100*us
		p.ReadLease, p.PDirect, p.LeaseIdle = p.Fill, 1, always
		c := newScript(p)
		c.setWorstClocks(0)

		c.run(c.now+100*ms, nil)
		h := c.nodes[0]
		c.alone(h)
		ends := int64(float64(h.until-h.clock(c.now)) / h.rate)
		assert.T(t, ends > p.ReadLease/2)
		c.after(ends+at, func() { c.propose(c.nodes[1], mutation{op: opSet, rev: clobber}, nil) })
		c.run(c.now+ends-around, nil)
		direct, _ := c.readAll(2*around, step/4, 0)
		if c.err != nil {
			t.Fatalf("a write %s from the end of the read lease: %v", formatTime(at), c.err)
		}
		assert.T(t, direct > 0)
	}
}

// TestScriptSlept pauses a holder for longer than its read lease, while others write. It must not
// use that read lease for a read that arrives as it resumes.
func TestScriptSlept(t *testing.T) {
	for _, sleep := range []int64{30 * ms, 60 * ms, 80 * ms, 300 * ms, 2000 * ms} {
		c := withReadLeases(t, 0)
		h := c.nodes[2]
		wake := c.pauseNode(h)
		write := c.propose(c.nodes[0], mutation{op: opSet, rev: clobber}, nil)
		c.run(c.now+sleep, nil)
		h.asleep--
		c.read(h, nil) // before all waiting inputs
		h.asleep++
		wake()
		c.readAll(10*ms, 100*us, 2)
		c.run(c.now+c.p.Fill, nil)
		assert.Equal(t, nil, c.err)
		assert.T(t, write.end != 0 && write.status == consensus.OK)
	}
}

// TestScriptHolderFails: a write waits for a dead holder only until the hold ends.
func TestScriptHolderFails(t *testing.T) {
	tests := []struct {
		name  string
		fault func(c *Cluster, h *node)
	}{
		{"is cut off", func(c *Cluster, h *node) { c.alone(h) }},
		{"dies, and the others are told", func(c *Cluster, h *node) { c.killNode(h, true) }},
		{"does not get NOMINATEs", func(c *Cluster, h *node) {
			c.withholdKinds(kindsOf(consensus.Nominate), c.nodes[0], h)
			c.withholdKinds(kindsOf(consensus.Nominate), c.nodes[1], h)
		}},
		{"sleeps", func(c *Cluster, h *node) { c.pauseNode(h) }},
	}
	for _, tt := range tests {
		c := withReadLeases(t, 0)
		tt.fault(c, c.nodes[2])
		begun := c.now
		write := c.propose(c.nodes[0], mutation{op: opSet, rev: clobber}, nil)
		c.run(begun+1000*ms, func() bool { return write.end != 0 })
		assert.Equal(t, nil, c.err)
		assert.T(t, write.end != 0)
		t.Logf("a holder that %s: a write waits %s", tt.name, formatTime(c.now-begun))
		if c.now-begun > 2*c.p.Fill {
			t.Errorf("a holder that %s: a write waits %s", tt.name, formatTime(c.now-begun))
		}

		again := c.propose(c.nodes[1], mutation{op: opSet, rev: clobber}, nil)
		begun = c.now
		c.run(begun+1000*ms, func() bool { return again.end != 0 })
		t.Logf("and one after it %s", formatTime(c.now-begun))
		if c.now-begun > c.p.Fill {
			t.Errorf("a holder that %s: a second write waits %s", tt.name, formatTime(c.now-begun))
		}
	}
}

// TestScriptVotesInBulk: n1 dies, and n0 fills two of its slots in one round: with a nop, and with
// a mutation for which the others voted. They hold n1 and n4, and n0 does not. n4 receives none of
// that, and reads. So the mutation has to wait for the end of n4's read lease, though the votes for
// it come in one packet with those for the nop.
func TestScriptVotesInBulk(t *testing.T) {
	p := healthy(5, 0)
	p.ReadLease, p.PDirect, p.LeaseIdle = p.Fill, 1, always
	c := newScript(p)
	c.run(c.now+100*ms, nil)
	filler, w, h := c.nodes[0], c.nodes[1], c.nodes[4]
	set := mutation{op: opSet, rev: clobber}
	c.withholdKinds(kindsOf(consensus.Beat), h, filler) // h requests no read leases there
	c.withholdKinds(kindsOf(consensus.Beat), w, filler)

	for range 10 {
		c.propose(h, set, nil) // but it still hears them
		c.propose(w, set, nil)
		c.run(c.now+10*ms, nil)
	}

	assert.T(t, h.clock(c.now) < h.until)
	for _, x := range c.nodes[:4] {
		c.withholdKinds(kindsOf(consensus.Invite, consensus.Nominate, consensus.Learn, consensus.Value, consensus.Skip),
			x, h)
	}

	mute := c.isolateNode(w, false, true)
	c.propose(w, set, nil)
	for _, undo := range mute {
		undo()
	}

	c.propose(w, set, nil)
	c.run(c.now+ms, nil)
	shown := c.shown
	c.killNode(w, true)
	direct, _ := c.readAll(30*ms, 50*us, 4)
	assert.Equal(t, nil, c.err)
	assert.T(t, direct > 0)
	assert.Equal(t, shown, c.shown)
	c.run(c.now+3*p.Fill, nil)
	assert.Equal(t, nil, c.err)
	assert.T(t, c.shown > shown)
}
