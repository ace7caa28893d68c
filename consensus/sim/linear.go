package sim

import (
	"cmp"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
	"github.com/ha/doozer/consensus"
)

// regInput and regOutput are one operation on one register, for porcupine.
type regInput struct {
	read bool
	cas  bool
	want int64 // the highest revision with which a conditional write succeeds
	prev int64 // the seqn of the write before this one, in the log
}

type regOutput struct {
	failed bool     // a conditional write
	reg    register // the result of a read, or the state after a write
	seqn   int64    // of a write
}

// regState is a register, and the seqn of its last write.
type regState struct {
	reg  register
	seqn int64
}

// regModel is a register whose writes must be in the order of the log. This is stricter than
// linearizability alone, and finds mistakes much sooner.
//
// The search takes exponential time in the worst case. After the given number of steps and
// comparisons it accepts the rest of the history. (A time limit would not do, because a seed must
// always end in the same way.) This loses only a second check: the checker compares each operation
// with the order of the log as it ends, a read with the tree at its revision and with what clients
// had seen before, and a write with its seqn. Tally.Unfinished counts these cases.
func regModel(steps *int) porcupine.Model {
	step := func(state, input, output any) (bool, any) {
		if *steps--; *steps < 0 {
			return true, state
		}
		return state.(regState).after(input.(regInput), output.(regOutput))
	}
	same := func(a, b any) bool { // called for every earlier state
		*steps--
		return *steps >= 0 && a == b
	}
	return porcupine.Model{Init: func() any { return regState{} }, Step: step, Equal: same}
}

const maxSearch = 50000

// never is the end of an operation without an answer.
const never = math.MaxInt64

// after returns the state after an operation, and whether it can have had this result.
func (st regState) after(in regInput, out regOutput) (bool, regState) {
	match := !in.cas || st.reg.rev <= in.want
	switch {
	case in.read:
		return st.reg == out.reg, st
	case out.failed:
		return !match, st
	}
	return match && in.prev == st.seqn, regState{out.reg, out.seqn}
}

// checkLinearizability checks the operations of a schedule, register by register.
func (c *Cluster) checkLinearizability() {
	for key := range uint8(c.p.Keys) {
		steps := maxSearch
		good := isLinearizable(registerHistory(c.ops, key, c.check.fateOf), &steps)
		if steps < 0 {
			c.tally.Unfinished++
		}
		if !good {
			c.fail("linearizability: the history of register %d is not linearizable", key)
			return
		}
	}
}

// isLinearizable reports whether a history is linearizable, as far as that number of steps can
// show.
func isLinearizable(history []porcupine.Operation, steps *int) bool {
	return narrowHistory(history) &&
		(isInOrder(history) || porcupine.CheckOperations(regModel(steps), dropImplied(history)))
}

// isInOrder reports whether the results are correct in the order in which the operations started. As this is a possible order, the
// history is linearizable then, and needs no search. It sorts the history.
func isInOrder(history []porcupine.Operation) bool {
	slices.SortStableFunc(history, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	st, good := regState{}, true
	for i := range history {
		if good, st = st.after(history[i].Input.(regInput), history[i].Output.(regOutput)); !good {
			return false
		}
	}
	return true
}

// registerHistory returns the operations on one register. It leaves out operations without an
// effect, writes that failed because of other registers, and reads without an answer. If a client
// does not know the outcome of its write, fate returns it from the log. Such a write happened at
// any time after its call.
func registerHistory(ops []*op, key uint8, fate func(*op) (int64, int32)) []porcupine.Operation {
	var out []porcupine.Operation
	for _, o := range ops {
		known := o.end != 0 && o.status == consensus.OK
		rec := porcupine.Operation{Call: o.start, Return: o.end}
		if !known {
			rec.Return = never
		}
		part, writes := o.mut.partFor(key)
		switch {
		case o.read && known:
			rec.Input, rec.Output = regInput{read: true}, regOutput{reg: o.got[key]}
		case o.read, !writes:
			continue
		default:
			seqn, code := o.seqn, o.code
			if !known {
				seqn, code = fate(o)
			}
			failedHere := known && code == codeMismatch && o.mut.arg == key
			if !known && seqn == 0 || code != codeOK && !failedHere {
				continue
			}
			rec.Input = regInput{cas: part.rev != clobber, want: part.rev}
			rec.Output = regOutput{failed: true}
			if code == codeOK {
				rec.Output = regOutput{reg: part.registerAfter(seqn), seqn: seqn}
			}
		}
		out = append(out, rec)
	}
	return out
}
