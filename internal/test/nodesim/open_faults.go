package nodesim

import "slices"

// openFault is a fault of the product that is known, and not fixed yet.
type openFault struct {
	name string
	what string

	// trigger reports whether the next step of a random scenario can cause the fault, or fail
	// because of it. That step is left out, unless the flag -open names the fault.
	trigger func(soFar) bool

	// symptom is for a fault that chance can cause in most scenarios, so that it has no trigger. It
	// is a text in the log of a run. A random run that fails with it is skipped.
	symptom string
}

// openFaults is everything that random scenarios leave out. When a fault is fixed, remove it here,
// and remove the fields open and symptom of its scripts.
var openFaults = []openFault{}

// soFar is a random scenario up to a step that may be added.
type soFar struct {
	layout layout
	slots  int
	run    []step // all steps, with next as the last one
	round  []step // those since the cluster was whole
	next   step
}

// Kinds of actions.
var (
	endsNode      = []action{stop, kill, cutPower, emptyDisk, exchangeDisks}
	hidesNode     = []action{pause, isolate, mute, cutLink, slowNetwork} // it runs, and others may not hear it
	silencesNode  = slices.Concat(endsNode, hidesNode)
	delaysJournal = []action{pauseJournal, killJournal, fillDisk, slowDisk, breakDisk, failReads, growTree, shrinkDisk}
)

// has reports whether one of some steps has one of some actions.
func has(steps []step, actions ...action) bool {
	return slices.ContainsFunc(steps, func(s step) bool { return slices.Contains(actions, s.action) })
}
