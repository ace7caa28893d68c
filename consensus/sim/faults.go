package sim

import "sync"

// faultKind is a kind of fault.
type faultKind int

const (
	fCutOne   faultKind = iota // one direction between two nodes is cut, without notice
	fCutTwo                    // both directions are cut
	fReset                     // both directions are cut, and the nodes notice it
	fDeaf                      // a node receives nothing
	fMute                      // a node's messages are lost
	fIsolate                   // both of these
	fLone                      // all members but one are isolated
	fSplit                     // the nodes are split into two groups
	fFlap                      // a link is cut repeatedly
	fLate                      // LEARN, SKIP and VALUE are withheld from a node
	fWithhold                  // some kinds of message are withheld on some path
	fLast                      // a node is isolated, and receives reads when its read lease ends
	fGap                       // a node's requests for read leases are late
	// a node writes much and falls silent, and a node that knows nothing of it receives reads
	fBurst
	fPause        // a node is paused
	fSlow         // packets to and from a node take much longer
	fLazy         // a node's loop runs rarely
	fStutter      // a node is stopped and continued many times
	fSway         // a node changes between quick and slow
	fKill         // a node dies; another may take its place
	fStorm        // many nodes die and others start in a short time
	fAdd          // a follower becomes a member
	fRemove       // a member is removed
	fRemovePaused // a member is removed while it is paused
	fGrow         // two members are added, and two are removed later
	fRenew        // all members are replaced, one after the other
	fAnew         // a node fetches a snapshot that it does not need
	fForge        // a node sends messages about seqns at which it is no member
	numFaults
)

// weight returns how often a kind of fault comes, in relation to the others.
func (p *Params) weight(kind faultKind) *int {
	switch {
	case kind == fStutter:
		return &p.Stutters
	case kind == fSway:
		return &p.Sways
	case kind > fSway:
		return &p.Weights[kind-2] // its place does not change for programs that set it
	}
	return &p.Weights[kind]
}

// scheduleFaults starts random faults while the cluster is faulty.
func (c *Cluster) scheduleFaults() {
	total := 0
	for kind := range numFaults {
		total += *c.p.weight(kind)
	}

	if !c.faulty || total == 0 {
		return
	}
	c.between(0, 2*c.p.FaultEvery, c.scheduleFaults)
	at := c.rand.IntN(total)
	for kind := range numFaults {
		if at -= *c.p.weight(kind); at < 0 {
			c.applyFault(kind)
			return
		}
	}
}

// applyFault applies a fault of that kind to random nodes.
func (c *Cluster) applyFault(kind faultKind) {
	a, b := c.pickPair()
	if a == nil {
		return
	}

	c.mixHash(uint64(kind))
	switch kind {
	case fCutOne:
		c.addFault(c.cutPath(a, b))
	case fCutTwo:
		c.addFault(c.cutLink(a, b))
	case fReset:
		c.disconnect(a.index, b.index, pick(c.rand, 0, ms, 10*ms))
		if chance(c.rand, 0.5) {
			c.addFault(c.cutLink(a, b))
		}
	case fDeaf, fMute, fIsolate:
		c.addFault(c.isolateNode(a, kind != fMute, kind != fDeaf)...)
	case fLone:
		c.isolateAllBut(a)
	case fSplit:
		c.splitNodes()
	case fFlap:
		c.flapLink(a, b, 2+c.rand.IntN(6))
	case fLate, fWithhold:
		c.withholdMessages(kind, a, b)
	case fLast:
		c.lastMoment(b)
	case fGap:
		c.delayReadLeaseRequests(a, b)
	case fBurst:
		c.writeBurst(a, b)
	case fPause:
		c.addFault(c.pauseNode(a))
	case fSlow:
		c.addFault(c.slowPackets(a, 3+c.rand.Int64N(20)))
	case fLazy:
		c.addFault(c.slowLoop(a, span(c.rand, ms, 2*c.p.Fill)))
	case fStutter:
		c.faultFor(span(c.rand, 2*c.p.Fill, 12*c.p.Fill), c.stutterNode(a))
	case fSway:
		c.faultFor(span(c.rand, 4*c.p.Fill, 20*c.p.Fill), c.swayNode(a))
	case fKill:
		c.tryKill(a)
	case fStorm:
		c.replaceMany(2 + c.rand.IntN(6))
	case fAdd:
		c.takeSlot(a, 3)
	case fRemove:
		c.removeMember(b, a)
	case fRemovePaused:
		c.addFault(c.pauseNode(a))
		c.removeMember(b, a)
	case fGrow:
		c.addMembers(2, func() { c.removeMembers(2) })
	case fRenew:
		c.replaceMembers(b.store.voters, c.rand.IntN(2) == 0)
	case fAnew:
		if !a.loading && a.applied < b.applied {
			c.fetchSnapshot(a, b.id)
		}
	case fForge:
		for range 20 {
			c.forgeMessage(a, b)
		}
	}
}

// pickPair returns two different running nodes. If there is only one, it returns that twice.
func (c *Cluster) pickPair() (a, b *node) {
	live := c.liveNodes()
	if len(live) == 0 {
		return nil, nil
	}
	i := c.rand.IntN(len(live))
	j := i
	if len(live) > 1 {
		j = (i + 1 + c.rand.IntN(len(live)-1)) % len(live)
	}
	return live[i], live[j]
}

// addFault lets faults last for a while, often about as long as a read lease, and at most until
// endFaults. undos end them.
func (c *Cluster) addFault(undos ...func()) {
	lasts := span(c.rand, ms, c.p.FaultSpan)
	if chance(c.rand, 0.3) {
		lasts = span(c.rand, c.p.Fill/2, 2*c.p.Fill)
	}
	c.faultFor(lasts, undos...)
}

// undoOnce returns a function that calls all undos, but only once: when the fault is over, or when
// all faults end.
func (c *Cluster) undoOnce(undos []func()) (undo func()) {
	undo = sync.OnceFunc(func() {
		for _, u := range undos {
			u()
		}
	})
	c.undos = append(c.undos, undo)
	return undo
}

// endFaults ends all faults.
func (c *Cluster) endFaults() {
	c.tracef("all faults end")
	c.faulty = false
	for _, undo := range c.undos {
		undo()
	}

	c.undos = nil
	for a, n := range c.nodes {
		n.dead = n.dead || n.stranger
		for b := range a {
			if n.dead != c.nodes[b].dead {
				c.linkDown(a, b)
				c.linkDown(b, a)
			}
			c.connect(a, b)
		}
	}
}
