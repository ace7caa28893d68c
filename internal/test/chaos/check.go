package main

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
	case rev < 0 || !f.there:
		return true, true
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
func stateAfter(f file, o op) (bool, file) {
	if o.verb == get {
		return stateAfterRead(f, o)
	}
	surely, perhaps := f.comparisonHolds(o.rev)
	switch {
	case o.out == refused:
		if !surely && f.rev == 0 {
			f.floor = max(f.floor, o.rev)
		}
		return !surely, f
	case o.out == done && !perhaps:
		return false, f
	case !perhaps:
		return true, f
	case o.verb == del:
		return true, file{floor: f.floor}
	case o.out == unknown:
		return true, file{there: true, value: o.value, floor: f.floor}
	}
	return o.at > f.floor, file{there: true, value: o.value, rev: o.at, floor: o.at}
}

func stateAfterRead(f file, o op) (bool, file) {
	switch {
	case !f.there:
		return o.at == 0 && o.value == "", f
	case f.value != o.value:
		return false, f
	case f.rev == 0 && o.at > f.floor:
		f.rev, f.floor = o.at, o.at
		return true, f
	}
	return f.rev == o.at && o.at > 0, f
}

var model = porcupine.Model{
	Init: func() any { return file{} },
	Step: func(state, input, _ any) (bool, any) {
		return stateAfter(state.(file), input.(op))
	},
	DescribeOperation: func(input, _ any) string { return input.(op).String() },
}

// undecided limits the time to check the history of one file.
const undecided = 20 * time.Second

// verdict is the result of checking the history of a file.
type verdict struct {
	path   string
	ops    []op
	result porcupine.CheckResult
	info   porcupine.LinearizationInfo
}

// byFile splits a history into one for each file.
func byFile(ops []op) map[string][]op {
	parts := make(map[string][]op)
	for _, o := range ops {
		parts[o.path] = append(parts[o.path], o)
	}
	return parts
}

// checkFiles checks that the history of every file is linearizable: there is one order of the
// operations that explains all answers, and in which each operation takes effect between its call
// and its return. It returns those that are not, or could not be decided in time.
func checkFiles(all []op, most time.Duration) (bad []verdict) {
	for path, ops := range byFile(all) {
		var events []porcupine.Operation
		for _, o := range ops {
			events = append(events,
				porcupine.Operation{ClientId: o.client, Input: o, Call: int64(o.call), Return: int64(o.returns)})
		}
		if result, info := porcupine.CheckOperationsVerbose(model, events, most); result != porcupine.Ok {
			bad = append(bad, verdict{path, ops, result, info})
		}
	}
	return bad
}
