package consensus

import "iter"

// namedSeqns yields the seqns of [lo, hi) in the window whose round r belongs to x. This depends on
// the config of each seqn: neighbouring seqns have different coordinators for the same round.
func (m *Machine) namedSeqns(lo, hi, r int64, x *node) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for s := max(lo, m.win.lo); s < min(hi, m.win.hi+1); {
			c, end := m.configSegment(s, hi)
			place := c.place(x)
			if place < 0 {
				s = end
				continue
			}
			n := int64(len(c.nodes))
			s += ((int64(place)-(s+r-1))%n + n) % n
			for ; s < end; s += n {
				if !yield(s) {
					return
				}
			}
			s = end
		}
	}
}

// namedInstances yields the seqns of [lo, hi) in the window at which x coordinates round r, each with
// its Paxos state.
func (m *Machine) namedInstances(lo, hi, r int64, x *node) iter.Seq2[int64, *instance] {
	return func(yield func(int64, *instance) bool) {
		for s := range m.namedSeqns(lo, hi, r, x) {
			if !yield(s, m.win.at(s)) {
				return
			}
		}
	}
}

// configSegment returns the config of s, and the exclusive end of the run of seqns that share this
// config. The run ends at hi or with the window at the latest.
func (m *Machine) configSegment(s, hi int64) (*config, int64) {
	end := min(hi, m.win.hi+1)
	for i := len(m.configs) - 1; i >= 0; i-- {
		if i == 0 || m.configs[i].from <= s {
			return &m.configs[i], end
		}
		end = min(end, m.configs[i].from)
	}
	panic("consensus: no config")
}
