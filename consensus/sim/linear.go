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

// isInOrder reports whether the results are correct in the order in which the operations started.
// As this is a possible order, the history is linearizable then, and needs no search. It sorts the
// history.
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

// The search for a linear order takes exponential time if many operations overlap. Most of them
// have only one possible place. The functions below find it before the search.

// narrowHistory sets the preceding write of each write. It also moves the start of each operation
// to after those that it must follow: for a write, the preceding write and all reads that return
// it; for a read, the write that it returns. It reports whether all operations still end after
// their start.
func narrowHistory(history []porcupine.Operation) bool {
	var writes []*porcupine.Operation
	reads := make(map[int64][]*porcupine.Operation) // by the revision that they return
	for i := range history {
		op := &history[i]
		op.Call *= between
		if op.Return < never {
			op.Return *= between
		}
		if out := op.Output.(regOutput); out.seqn > 0 {
			writes = append(writes, op)
		} else if out.reg.rev > 0 {
			reads[out.reg.rev] = append(reads[out.reg.rev], op)
		}
	}

	slices.SortFunc(writes, func(a, b *porcupine.Operation) int {
		return cmp.Compare(a.Output.(regOutput).seqn, b.Output.(regOutput).seqn)
	})
	good, earliest, prev := true, int64(0), int64(0)
	follow := func(op *porcupine.Operation) int64 {
		op.Call = max(op.Call, earliest)
		good = good && op.Call < op.Return
		return op.Call + 1
	}

	for _, w := range writes {
		in, seqn := w.Input.(regInput), w.Output.(regOutput).seqn
		in.prev, prev = prev, seqn
		w.Input = in
		earliest = follow(w)
		last := earliest
		for _, r := range reads[seqn] {
			last = max(last, follow(r))
		}
		earliest = last
	}
	return good
}

// between is the number of points in time that narrowHistory has between two of the original ones.
const between = 1 << 20

// dropImplied removes operations that follow from others. If a read, or a failed write, lasts
// longer than another operation that left the register in a suitable state, it may have happened
// right after that one.
func dropImplied(history []porcupine.Operation) []porcupine.Operation {
	slices.SortStableFunc(history, func(a, b porcupine.Operation) int {
		return cmp.Compare(a.Return, b.Return)
	})
	out := history[:0]
	for _, op := range history {
		in, shows := op.Input.(regInput), op.Output.(regOutput)
		implied := func(o porcupine.Operation) bool {
			left := o.Output.(regOutput)
			fits := in.read && left.reg == shows.reg || shows.failed && left.reg.rev > in.want
			return fits && !left.failed && op.Call <= o.Call && o.Return <= op.Return
		}
		if !slices.ContainsFunc(out, implied) {
			out = append(out, op)
		}
	}
	return out
}
