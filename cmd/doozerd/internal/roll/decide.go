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
	// clearWait is how long an obstacle gets to clear. A restarted member can count as slow for 20 s.
	clearWait = time.Minute

	manual = "doozer help doc/maintenance.md#rolling-restart"
)

// phase is the point of a machine's turn at which a roll looks at the cluster.
type phase int

// The phases.
const (
	beforeRestart phase = iota // the answer is that of "doozer status -may-stop"
	afterRestart               // that of "doozer status -wait"
)

// situation is all that a decision depends on.
type situation struct {
	plan
	machine machine
	phase   phase
	answer  health.Clearance
	waited  time.Duration // in this phase

	known   []health.Obstacle // the faults at the start, or after the latest restart
	resumed bool              // since then, the roll has passed a node that already ran with the file

	// A roll itself causes some findings: see isExpected.
	rotating bool // the file is in a rotation, or the cluster was at the start
	uniform  bool // all members have had their turn, and their timing agreed at the start
	crashed  bool // systemd has had to restart a member; only looked up if the answer names restarts

	// No node that this roll has restarted refuses clients, so the file is not why others do. Only
	// looked up if the answer names refusals.
	hasRoom bool
}

// action is what a roll does next.
type action int

// The actions.
const (
	proceed action = iota
	retry          // look again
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

	// A roll keeps no record, so after a halt or an interruption it cannot tell how old a fault is.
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

// decideBeginning returns what a roll does before it writes, by the answer about the first member
// that has to restart. With ask it only names the risk. A dry run does not wait, so it halts only
// if too few members remain.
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
	// The words do not tell whether the fault has grown or shrunk.
	return decision{ask, "A finding has changed" + since + describe(changed) + ".\nBefore: " + describe(s.known) + "."}
}

// faults returns the obstacles of "doozer status -wait" that neither a roll nor a machine that is
// left out explains.
func (s situation) faults() []health.Obstacle {
	return filter(s.answer.Obstacles, func(o health.Obstacle) bool { return o.IsFault() && !s.isExpected(o) })
}

// isExpected reports whether a faultless roll has such a finding at this point.
func (s situation) isExpected(o health.Obstacle) bool {
	switch {
	case o.IsRotation():
		return s.rotating
	case o.IsTiming():
		return !s.uniform
	case o.IsRestarts(): // a halt, the way back and a new attempt restart the first node three times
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
