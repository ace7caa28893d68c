package roll

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/health"
)

// This file decides each step of a roll. It does no I/O.

const (
	// clearWait is how long the roll waits for a problem in "doozer status" to go away. A restarted
	// member can be reported as slow for 20 s.
	clearWait = time.Minute

	manual = "doozer help doc/maintenance.md#rolling-restart"
)

// phase says whether a roll is checking the cluster before or after the restart of a machine.
type phase int

// The phases.
const (
	beforeRestart phase = iota // the roll asks "doozer status -may-stop"
	afterRestart               // the roll asks "doozer status -wait"
)

// situation is all that a decision depends on.
type situation struct {
	plan
	machine machine
	phase   phase
	answer  health.Clearance
	waited  time.Duration // the time spent waiting in this phase

	// known has the faults that "doozer status" reported when the roll began, or after its latest
	// restart.
	known []health.Obstacle
	// resumed is true if, after it last updated situation.known, the roll has skipped a node that already
	// ran with the cluster file. An earlier, unfinished roll may then have caused the known faults.
	resumed bool

	// The next fields let isExpected recognize the findings of "doozer status" that the roll itself
	// causes.
	// rotating is true if the cluster file is in a rotation of secrets or CAs, or if the cluster was in
	// one when the roll began.
	rotating bool
	// uniform is true if the members' timing settings should agree now: they agreed when the roll began,
	// and the roll has reached its last machine without skipping a member.
	uniform bool
	// crashed is true if systemd has had to restart a member. It is only looked up if answer reports
	// restarts.
	crashed bool

	// hasRoom is true if no node that this roll has restarted refuses clients. Refusals at other nodes
	// are then not due to the cluster file. It is only looked up if answer reports refusals.
	hasRoom bool
}

// action is what a roll does next.
type action int

// The actions.
const (
	proceed action = iota
	retry          // check the cluster again
	ask            // proceed if the operator agrees
	halt
)

// decision is an action, with its reason for the operator.
type decision struct {
	action action
	why    string
}

// decide returns what a roll does in a situation.
func decide(s situation) decision {
	switch {
	case s.answer.State == "":
		return s.retryOrHalt("doozer status has not heard from all nodes in time", "")
	case s.phase == beforeRestart:
		return s.decideRestart()
	}
	return s.decideAfterRestart()
}

func (s situation) retryOrHalt(why, wayOn string) decision {
	if s.waited < clearWait {
		return decision{retry, why}
	}
	return decision{halt, strings.TrimSpace(why + "\n" + wayOn)}
}

func (s situation) decideRestart() decision {
	blocking := s.answer.Obstacles
	if s.needsAllMembers() {
		blocking = filter(blocking, func(o health.Obstacle) bool { return o.Cause != health.ObstacleNeeded })
	}
	if len(blocking) > 0 {
		wayOn := "Repair, replace or remove the other members that fail."
		if s.answer.State == health.Down || s.machine.broken {
			wayOn = "If the node only waits for its cluster, restart it by hand where the runbook says so: " +
				"doozer help doc/recover.md#nodes-wait"
		}
		return s.retryOrHalt(s.machine.host+" may not stop: "+describe(blocking), wayOn)
	}

	// Ask the operator about faults that an earlier, unfinished roll may have caused. Rolls keep no
	// record, so this roll cannot tell whether a fault is older than the change.
	var doubts []string
	if s.resumed && len(s.known) > 0 {
		doubts = append(doubts, "Some nodes already run with this change, and it may be the cause of this: "+
			describe(s.known)+".")
	}
	if !s.answer.OK {
		doubts = append(doubts, fmt.Sprintf("The cluster has no quorum without %s. "+
			"Unless a spare takes over, clients wait during its restart, and can lose their locks.", s.machine.host))
	}
	if doubts != nil {
		return decision{ask, strings.Join(doubts, "\n")}
	}
	return decision{proceed, ""}
}

// decideBeginning decides whether a roll may begin to write files. s.answer says whether the first
// member that has to restart may stop. The action "ask" normally needs the operator's consent. Here it
// lets the roll begin, since the roll decides again at that member; a dry run prints it as a warning. A
// dry run does not wait for obstacles to clear, so it halts only if too few members would remain.
func (s situation) decideBeginning(isDryRun bool) decision {
	d := decide(s)
	lacksMembers := slices.ContainsFunc(s.answer.Obstacles, func(o health.Obstacle) bool {
		return o.Cause == health.ObstacleNeeded
	})
	switch {
	case d.action == proceed || d.action == ask:
		return d
	case s.hasRepairs() && !lacksMembers:
		return decision{proceed, ""}
	case s.hasRepairs(), isDryRun && !lacksMembers:
		return decision{ask, d.why + ". If that lasts, the roll halts."}
	case isDryRun:
		s.waited = clearWait
		return decide(s)
	}
	return d
}

func (s situation) decideAfterRestart() decision {
	changed := filter(s.faults(), func(o health.Obstacle) bool {
		return !slices.Contains(s.known, o) && (!o.IsRefusals() || !s.hasRoom)
	})
	fresh := filter(changed, func(o health.Obstacle) bool {
		return !slices.ContainsFunc(s.known, o.IsSameFault)
	})
	since := " since the restart of " + s.machine.host + ": "
	switch {
	case len(fresh) > 0:
		return s.retryOrHalt("new"+since+describe(fresh), `"sudo doozer status" on a node says what to do.`)
	case len(changed) == 0:
		return decision{proceed, ""}
	case s.waited < clearWait:
		return decision{retry, "changed" + since + describe(changed)}
	}
	// "doozer status" now describes a known fault differently. The text does not show whether the fault
	// has become better or worse, so the operator decides.
	return decision{ask, "A finding has changed" + since + describe(changed) + ".\nBefore: " + describe(s.known) + "."}
}

// faults returns the faults that "doozer status -wait" has reported. It omits those that are expected
// during a roll, or that a machine excluded by -without explains.
func (s situation) faults() []health.Obstacle {
	return filter(s.answer.Obstacles, func(o health.Obstacle) bool { return o.IsFault() && !s.isExpected(o) })
}

// isExpected reports whether the finding o is normal at this point of a successful roll.
func (s situation) isExpected(o health.Obstacle) bool {
	switch {
	case o.IsRotation():
		return s.rotating
	case o.IsTiming():
		return !s.uniform
	// Frequent restarts are expected unless a member has crashed: a halted roll, its undo and a new
	// attempt restart the first node three times.
	case o.IsRestarts():
		return !s.crashed
	case o.FitsDeadBackup():
		return slices.ContainsFunc(s.machines, func(m machine) bool { return m.leftOut && m.role == backup })
	}
	return o.FitsDeadMember() &&
		slices.ContainsFunc(s.machines, func(m machine) bool { return m.leftOut && m.broken && m.role == member })
}

func filter(all []health.Obstacle, keeps func(health.Obstacle) bool) []health.Obstacle {
	return slices.DeleteFunc(slices.Clone(all), func(o health.Obstacle) bool { return !keeps(o) })
}

func describe(all []health.Obstacle) string {
	var clauses []string
	for _, o := range all {
		clauses = append(clauses, o.Why)
	}
	return strings.Join(clauses, "; ")
}
