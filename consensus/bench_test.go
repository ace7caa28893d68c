package consensus

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// The benchmarks run the machines of all members in turn, over a network without losses. The result
// is the cost of an operation in all machines together, without network and store.

func benchCluster(b *testing.B, members int) *cluster {
	b.ReportAllocs()
	c := newCluster(b, DefaultAlpha, []ID{"a", "b", "c", "d", "e"}[:members]...)
	c.discard = true
	return c
}

// eachCluster runs a benchmark for 1, 3 and 5 members, with different numbers of open operations.
func eachCluster(b *testing.B, name string, bench func(b *testing.B, c *cluster, batch int)) {
	for _, members := range []int{1, 3, 5} {
		for _, batch := range []int{1, 64} {
			b.Run(fmt.Sprintf("%smembers=%d/batch=%d", name, members, batch), func(b *testing.B) {
				bench(b, benchCluster(b, members), batch)
			})
		}
	}
}

// inBatches starts operations, and runs the cluster whenever batch of them are open. All must
// succeed.
func (c *cluster) inBatches(b *testing.B, batch int, begin func(i int)) {
	i := 0
	for b.Loop() {
		begin(i)
		if i++; i%batch == 0 {
			c.run()
		}
	}
	if c.run(); c.okay != i {
		b.Fatalf("%d of %d ended well", c.okay, i)
	}
}

// BenchmarkCommit measures a mutation. The members write in turn.
func BenchmarkCommit(b *testing.B) {
	eachCluster(b, "", func(b *testing.B, c *cluster, batch int) {
		value := make([]byte, 64)
		c.inBatches(b, batch, func(i int) {
			c.ms[c.ids[i/batch%len(c.ids)]].Propose(c.now, uint64(i), value)
		})
	})
}

// BenchmarkPass measures a mutation that a follower forwards to a member.
func BenchmarkPass(b *testing.B) {
	eachCluster(b, "", func(b *testing.B, c *cluster, batch int) {
		c.join("z", DefaultAlpha, State{Configs: []Membership{{From: 1, Members: slices.Clone(c.ids)}}})
		value := make([]byte, 64)
		c.inBatches(b, batch, func(i int) { c.ms["z"].Propose(c.now, uint64(i), value) })
	})
}

// BenchmarkRead measures a read with read leases, and one that asks a majority. If ReadUntil allows
// it, a node reads without its machine. So the first case occurs only while other operations are
// open.
func BenchmarkRead(b *testing.B) {
	read := func(b *testing.B, c *cluster, batch int) {
		c.inBatches(b, batch, func(i int) { c.ms[c.ids[i/batch%len(c.ids)]].Read(c.now, uint64(i)) })
	}
	eachCluster(b, "by=readlease/", read)
	eachCluster(b, "by=question/", func(b *testing.B, c *cluster, batch int) {
		c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == Grant }
		c.pass(2 * readLeaseTime)
		read(b, c, batch)
	})
}

// BenchmarkBeat measures a heartbeat of each member to all others, with its read leases and the
// rest of a tick.
func BenchmarkBeat(b *testing.B) {
	for _, members := range []int{1, 3, 5} {
		b.Run(fmt.Sprint("members=", members), func(b *testing.B) {
			c := benchCluster(b, members)
			for b.Loop() {
				c.now += int64(DefaultFill / 4)
				for _, id := range c.ids {
					c.ms[id].Tick(c.now)
				}
				c.run()
			}
		})
	}
}

// BenchmarkTick measures a tick without any work, while that many mutations are open.
func BenchmarkTick(b *testing.B) {
	for _, members := range []int{1, 3, 5} {
		for _, underway := range []int{0, 64, 4096} {
			b.Run(fmt.Sprintf("members=%d/underway=%d", members, underway), func(b *testing.B) {
				c := benchCluster(b, members)
				c.pass(time.Second)
				m := c.ms[c.ids[0]]
				for i := range underway {
					m.Propose(c.now, uint64(i), make([]byte, 64))
				}
				m.Entries() // nominates them, but nothing is sent
				m.Take(&c.out)
				for b.Loop() {
					m.Tick(c.now)
					m.Take(&c.out)
				}
			})
		}
	}
}

// BenchmarkChange measures a change of members, until the new ones have applied a mutation. The
// time depends on the size of the window, which is a sixteenth of the default here.
func BenchmarkChange(b *testing.B) {
	b.ReportAllocs()
	c, change := newChanging(b)
	changes := 0
	for b.Loop() {
		change()
		changes++
	}
	if c.okay != 2*changes || c.ms["d"].applied < int64(changes)*c.ms["d"].cfg.Alpha {
		b.Fatalf("%d changes, %d mutations, %d seqns", changes, c.okay, c.ms["d"].applied)
	}
}

// newChanging returns a cluster, and a function that replaces one of its members by another one.
func newChanging(t testing.TB) (c *cluster, change func()) {
	const alpha = DefaultAlpha / 16
	old := []ID{"a", "b", "c"}
	c = newCluster(t, alpha, old...)
	c.discard = true
	c.join("d", alpha, State{Configs: []Membership{{From: 1, Members: old}}})
	for _, id := range old {
		c.ms[id].Vouch("d", true)
	}

	c.change = map[string][]ID{"to d": {"b", "c", "d"}, "to a": old}
	changes := uint64(0)
	return c, func() {
		c.ms["b"].Propose(c.now, changes, []byte([]string{"to d", "to a"}[changes%2]))
		c.run()
		c.ms["c"].Propose(c.now, changes, []byte("x"))
		c.run()
		c.pass(defaultTick) // the removed member begins to follow
		changes++
	}
}
