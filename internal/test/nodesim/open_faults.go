package nodesim

import "slices"

// openFault is a fault of the product that is known, and not fixed yet.
type openFault struct {
	name string
	what string

	// trigger reports whether the next step of a random scenario can cause the fault, or fail
	// because of it. That step is left out, unless the flag -open names the fault.
	trigger func(soFar) bool

	// remedy, if not nil, is what a person does about the fault. It comes before the step, which
	// stays.
	remedy []step

	// symptom is for a fault that chance can cause in most scenarios, so that it has no trigger. It
	// is a text in the log of a run. A random run that fails with it is skipped.
	symptom string
}

// openFaults is everything that random scenarios leave out. When a fault is fixed, remove it here,
// and remove the fields open and symptom of its scripts.
var openFaults = []openFault{
	{
		name: "A1", what: "a member that leaves writes a group with a failed journal",
		trigger: func(s soFar) bool { return s.needsOnlyMajority() && s.mayLeave() && has(s.round, delaysJournal...) },
	},
	{
		name: "A2", what: "members that leave shrink the group, so a majority of the journals is not enough",
		trigger: func(s soFar) bool { return (s.needsOnlyMajority() || has(s.round, emptyDisk)) && s.mayLeave() },
	},
	{
		name: "A4", what: "a journal that fills half of its disk has no room for a recovery",
		trigger: func(s soFar) bool { return s.next.action == growTree },
	},
	{
		name: "A7", what: "deleting the list of journals acknowledges writes that are on no disk",
		trigger: func(s soFar) bool { return s.next.action == deleteJournals },
	},
	{
		name: "A11", what: "a recovery gives a slot to a member that was removed or replaced",
		trigger: func(s soFar) bool {
			return s.next.action == expectWhole && (has(s.run, removeMember) || s.layout.spares > 0) && s.mayRecover()
		},
		remedy: []step{removeAgain.on("")},
	},
}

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
	delaysJournal = []action{pauseJournal, killJournal, fillDisk, slowDisk, breakDisk, failReads, growTree}
)

// has reports whether one of some steps has one of some actions.
func has(steps []step, actions ...action) bool {
	return slices.ContainsFunc(steps, func(s step) bool { return slices.Contains(actions, s.action) })
}

// needsOnlyMajority reports whether the next step expects service while some hosts have faults.
func (s soFar) needsOnlyMajority() bool {
	return s.next.action == expectServing && s.next.hosts != s.layout.withJournals()
}

// mayLeave reports whether a member may have given up its slot in this round, or lost it.
func (s soFar) mayLeave() bool {
	return has(s.round, stop) || s.layout.shortTimeout && has(s.round, silencesNode...)
}

// count returns how many nodes with journals some actions have hit in this round.
func (s soFar) count(actions []action) (nodes int) {
	for _, st := range s.round {
		if slices.Contains(actions, st.action) {
			nodes += len(without(st.hosts, clientHosts+followerHost+backupHost))
		}
	}
	return nodes
}

// mayRecover reports whether the cluster may have recovered in this round. Members that run can
// give up their trees, too, if they do not hear each other.
func (s soFar) mayRecover() bool {
	ended := s.count(endsNode)
	hidden := s.count(hidesNode)
	return hidden > 0 || ended > (s.slots-1)/2 || ended > 0 && has(s.round, addSlot, replaceMember)
}
