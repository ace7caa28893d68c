package sim

import "math/rand/v2"

// pauseNode pauses a node: its clock continues, and its inputs wait. A read that arrives as it
// resumes may be answered before them.
func (c *Cluster) pauseNode(n *node) (undo func()) {
	c.tracef("%s falls asleep", n.id)
	n.asleep++
	return func() {
		if n.asleep--; n.asleep == 0 {
			c.tracef("%s wakes", n.id)
			if c.faulty && n.isLive() && chance(c.rand, c.p.PHeldBack) {
				c.read(n, nil) // its first input
			}
			c.runLoop(n)
		}
	}
}

// slowPackets makes packets to and from a node take that many times as long.
func (c *Cluster) slowPackets(n *node, times int64) (undo func()) {
	c.tracef("%s: all its packets take %d times as long", n.id, times)
	n.slow = times
	n.faults++
	return func() {
		c.tracef("%s: its packets are quick again", n.id)
		n.slow = 0
		n.faults--
	}
}

// slowLoop lets a node's loop run only at that interval.
func (c *Cluster) slowLoop(n *node, every int64) (undo func()) {
	c.tracef("%s: its loop runs every %s", n.id, formatTime(every))
	n.lazy = every
	n.faults++
	return func() {
		c.tracef("%s: its loop is quick again", n.id)
		n.lazy = 0
		n.faults--
	}
}

// stutterNode stops and continues a node again and again, like a process that gets little time on
// its machine.
func (c *Cluster) stutterNode(n *node) (undo func()) {
	period := span(c.rand, c.p.Fill/16, c.p.Fill/2)
	stopped := period * span(c.rand, 50, 95) / 100
	c.tracef("%s stops for %s of each %s", n.id, formatTime(stopped), formatTime(period))
	return c.alternate(n, func() int64 { return stopped }, func() int64 { return period - stopped },
		func() func() { return c.pauseNode(n) })
}

// stallNode stops a node, or cuts it off, again and again, for long enough to make it suspect.
func (c *Cluster) stallNode(n *node) (undo func()) {
	lasts := func() int64 { return span(c.rand, c.p.Fill/2, 8*c.p.Fill) }
	return c.alternate(n, lasts, lasts, func() func() {
		if chance(c.rand, 0.7) {
			return c.pauseNode(n)
		}
		cuts := c.isolateNode(n, true, true)
		return func() {
			for _, undo := range cuts {
				undo()
			}
		}
	})
}

// swayNode lets a node change between quick and slow. Each lasts about as long as the others take
// to notice it.
func (c *Cluster) swayNode(n *node) (undo func()) {
	lasts := func() int64 { return span(c.rand, c.p.Fill/2, 8*c.p.Fill) }
	return c.alternate(n, lasts, lasts, func() func() {
		if chance(c.rand, 0.5) {
			return c.slowPackets(n, 3+c.rand.Int64N(20))
		}
		return c.slowLoop(n, span(c.rand, ms, c.p.Fill))
	})
}

// alternate begins a fault of n and ends it again, repeatedly, until undo is called.
func (c *Cluster) alternate(n *node, on, off func() int64, begin func() (end func())) (undo func()) {
	var end func()
	over := false
	var turn func()
	turn = func() {
		switch {
		case over || n.dead:
		case end == nil:
			end = begin()
			c.after(on(), turn)
		default:
			end()
			end = nil
			c.after(off(), turn)
		}
	}

	turn()
	n.faults++
	return func() {
		over = true
		n.faults--
		if end != nil {
			end()
		}
	}
}

// drawSluggish lets a node be slow for most of some schedules. These are longer, and have a short
// fill time, so all nodes are at the same site.
func (p *Params) drawSluggish(r *rand.Rand) {
	if p.Sluggish = p.Sites == 0 && chance(r, 0.1); !p.Sluggish {
		return
	}
	p.Fill = span(r, 6*ms, 9*ms)
	p.FaultTime = span(r, 60*p.Fill, 80*p.Fill)
	p.OpEvery = p.FaultTime / int64(p.Ops)
	p.thinFaults() // so that it is slow, and nothing else, in many cases
}

// slowLastingly slows a node down until shortly before the faults end.
func (c *Cluster) slowLastingly() {
	if a, _ := c.pickPair(); a != nil {
		c.faultFor(c.p.FaultTime-8*c.p.Fill, c.stutterNode(a))
	}
}
