package sim

import (
	"cmp"
	"math"
	"slices"

	"github.com/ha/doozer/consensus"
)

// access is an operation on one register: a read, a write, or a write that failed.
type access struct {
	start, end int64
	read       bool
	seqn       int64    // of a write that succeeded; otherwise 0
	want       int64    // of a write: the highest revision with which it succeeds
	reg        register // the result of a read, or the state after a write
}

// never is the end of an operation without an answer.
const never = math.MaxInt64

// fits reports whether the operation can have had its result at a register in that state.
func (a *access) fits(state register) bool {
	if a.read {
		return a.reg == state
	}
	succeeds := a.want == clobber || state.rev <= a.want
	return succeeds == (a.seqn > 0)
}

// checkLinearizability checks the operations of a schedule, register by register.
func (c *Cluster) checkLinearizability() {
	for key := range uint8(c.p.Keys) {
		if !isLinearizable(registerHistory(c.ops, key)) {
			c.fail("linearizability: the history of register %d is not linearizable", key)
		}
	}
}

// isLinearizable reports whether a history has an order that explains all results, in which no
// operation follows one that started after its end, and whose writes are in the order of the log.
// The last rule is stricter than linearizability alone, and finds mistakes much sooner.
//
// It also makes a search unnecessary. Reads and failed writes change nothing, so it is never wrong
// to take one as soon as it fits. If none fits, only the next write of the log can follow.
//
// The function overwrites the history.
func isLinearizable(history []access) bool {
	slices.SortFunc(history, func(a, b access) int { return cmp.Compare(a.seqn, b.seqn) })
	var state register
	for len(history) > 0 {
		firstEnd := slices.MinFunc(history, func(a, b access) int { return cmp.Compare(a.end, b.end) }).end
		possible := func(a access) bool { return a.start < firstEnd && a.fits(state) }
		next := slices.IndexFunc(history, func(a access) bool { return a.seqn > 0 || possible(a) })
		if next < 0 || !possible(history[next]) {
			return false
		}

		if history[next].seqn > 0 {
			state = history[next].reg
		}
		history = slices.Delete(history, next, next+1)
	}
	return true
}

// registerHistory returns the operations on one register. It leaves out operations without an
// effect, writes that failed because of other registers, and reads without an answer. If a client
// does not know the outcome of its write, the log has it. Such a write happened at any time after
// its start.
func registerHistory(ops []*op, key uint8) (history []access) {
	for _, o := range ops {
		known := o.end != 0 && o.status == consensus.OK
		part, writes := o.mut.partFor(key)
		a, code := access{start: o.start, end: o.end, want: part.rev, seqn: o.seqn}, o.code
		if !known {
			a.end, a.seqn, code = never, o.loggedAt, o.loggedCode
		}

		switch {
		case o.read && known:
			a.read, a.seqn, a.reg = true, 0, o.got[key]
		case o.read || !writes || a.seqn == 0:
			continue
		case code == codeOK:
			a.reg = part.registerAfter(a.seqn)
		case known && code == codeMismatch && o.mut.arg == key:
			a.seqn = 0
		default:
			continue
		}
		history = append(history, a)
	}
	return history
}
