package consensus

// Under a steady load a member has always voted for some mutation that it has not applied, so each
// read would wait for a round of consensus. But the holder of read leases knows these mutations. A
// read whose result none of them can change need not wait.
//
// Let h be the holder. At a time t, let h and the grantors whose grants count, and carry a
// highestVoted of at most h's applied, be a majority G of every config that h knows. Let U be the
// mutations above applied that h has learned, or for which it cast its latest vote. If none in U can
// change the members, U has each mutation above applied that any node had applied before t.
//
// Why: let s be the first one that is missing. Those below it are in U, so h knows config(s). Some
// g of G is in the majority that the holder rule required for s. If g is not h, its grant says less
// than s. So g held h when it voted, as in read_lease.go. In both cases h has voted in the round in
// which s was chosen. All higher rounds have the same value, so that is h's latest vote, and in U.
//
// So the read has the same result in h's state as in the newest state of any node at t.

// EachUnappliedIs reports whether this node has read leases at the time now, and harmless returns
// true for each mutation that other nodes may have applied ahead of it. harmless must return false
// for a mutation that can change the members.
//
// Then a read that arrived before now is linearizable in the applied state, unless these mutations
// can change its result. The driver calls NoteReads for such reads.
func (m *Machine) EachUnappliedIs(now int64, harmless func(mutation []byte) bool) bool {
	if now >= m.readLeasesEnd() {
		return false
	}
	for s, in := range m.win.instances(m.win.lo, min(m.highestVoted, m.win.hi)) {
		mutation := in.vval
		if m.win.isLearned(s) {
			mutation = in.value
		}
		if mutation != nil && !harmless(mutation) {
			return false
		}
	}
	return true
}
