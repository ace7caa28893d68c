package consistency

import (
	"time"

	"github.com/anishathalye/porcupine"
)

// file is the state of a file, as known from what clients saw.
type file struct {
	there bool
	value string
	rev   int64 // 0: set by a write of unknown outcome, so the revision is above floor
	floor int64 // the highest revision known of any write to this file so far
}

// comparisonHolds reports whether a write that compares with revision rev would succeed: certainly,
// or possibly.
func (f file) comparisonHolds(rev int64) (surely, perhaps bool) {
	switch {
	case rev < 0:
		return true, true
	case !f.there: // a positive revision is one that the file has had, so it was deleted since
		return rev == 0, rev == 0
	case f.rev == 0:
		return false, rev > f.floor
	}
	return f.rev <= rev, f.rev <= rev
}

// stateAfter is the sequential specification of a file. It reports whether a file in state f may
// answer operation o in this way, and returns the state after it.
//
// A write of unknown outcome takes effect at its place in the order if its comparison holds. If it
// never happened, that place can be after all other operations, since the write never returns.
func stateAfter(f file, o Op) (bool, file) {
	if o.Verb == Get {
		return stateAfterRead(f, o)
	}
	surely, perhaps := f.comparisonHolds(o.Rev)
	switch {
	case o.Out == Refused:
		if !surely && f.there && f.rev == 0 {
			f.floor = max(f.floor, o.Rev)
		}
		return !surely, f
	case o.Out == Done && !perhaps:
		return false, f
	case !perhaps:
		return true, f
	case o.Verb == Del:
		return true, file{floor: f.floor}
	case o.Out == Unknown:
		return true, file{there: true, value: o.Value, floor: f.floor}
	}
	return o.At > f.floor, file{there: true, value: o.Value, rev: o.At, floor: o.At}
}

func stateAfterRead(f file, o Op) (bool, file) {
	switch {
	case !f.there:
		return o.At == 0 && o.Value == "", f
	case f.value != o.Value:
		return false, f
	case f.rev == 0 && o.At > f.floor:
		f.rev, f.floor = o.At, o.At
		return true, f
	}
	return f.rev == o.At && o.At > 0, f
}

// Model is the specification of a file, for porcupine.
var Model = porcupine.Model{
	Init: func() any { return file{} },
	Step: func(state, input, _ any) (bool, any) {
		return stateAfter(state.(file), input.(Op))
	},
	DescribeOperation: func(input, _ any) string { return input.(Op).String() },
}

// Undecided limits the time to check the history of one file.
const Undecided = 20 * time.Second

// Verdict is the result of checking the history of a file.
type Verdict struct {
	Path   string
	Ops    []Op
	Result porcupine.CheckResult
	Info   porcupine.LinearizationInfo
}

// ByFile splits a history into one for each file.
func ByFile(ops []Op) map[string][]Op {
	parts := make(map[string][]Op)
	for _, o := range ops {
		parts[o.Path] = append(parts[o.Path], o)
	}
	return parts
}

// CheckFiles checks that the history of every file is linearizable: there is one order of the
// operations that explains all answers, and in which each operation takes effect between its call
// and its return. It returns those that are not, or could not be decided in time.
func CheckFiles(all []Op, most time.Duration) (bad []Verdict) {
	for path, ops := range ByFile(all) {
		var events []porcupine.Operation
		for _, o := range ops {
			events = append(events,
				porcupine.Operation{ClientId: o.Client, Input: o, Call: int64(o.Call), Return: int64(o.Returns)})
		}
		if result, info := porcupine.CheckOperationsVerbose(Model, events, most); result != porcupine.Ok {
			bad = append(bad, Verdict{path, ops, result, info})
		}
	}
	return bad
}
