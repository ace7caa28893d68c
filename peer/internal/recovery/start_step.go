package recovery

import (
	"time"

	"github.com/ha/doozer/proto"
)

// StartKind is the kind of a StartStep.
type StartKind uint8

// The kinds of steps.
const (
	StartWait    StartKind = iota // report the obstacle, and ask the nodes again later
	StartAttach                   // copy the tree of another node
	StartConfirm                  // ask again, because a founder needs the same answers in two rounds
	StartFound                    // found an empty cluster with the seeds; Decide never returns it
	StartRecover                  // found a cluster that continues an older one
)

// StartStep is what a node without a tree does after it has asked the other nodes for their state. Kind
// decides which of the other fields apply.
type StartStep struct {
	Kind StartKind

	Obstacle Obstacle          // for StartWait: why the node waits
	AttachTo []string          // StartAttach: the addresses to try
	Pause    time.Duration     // for StartConfirm: the pause before the second round; 0 in a recovery
	Continue *RecoveredCluster // for StartRecover: the cluster to found
	// Decision is the operator's decision, if any, for StartAttach and StartRecover. It may let the node
	// give up its data.
	Decision Decision
}

// IsRecovering reports whether the step recovers a cluster, or confirms that the node may do so.
func (s StartStep) IsRecovering() bool {
	return s.Kind == StartRecover || s.Kind == StartConfirm && s.Pause == 0
}

// HasMajority reports whether enough nodes have answered for a recovery, whichever founds the cluster.
func (s StartStep) HasMajority() bool { return s.IsRecovering() || s.Obstacle.Founder != "" }

// WaitFor returns the step that waits for the end of an obstacle.
func WaitFor(o Obstacle) StartStep { return StartStep{Kind: StartWait, Obstacle: o} }

// Obstacle says why a node can neither join nor found a cluster. It has journals as ids, so that
// the caller can add their addresses.
type Obstacle struct {
	Cause    proto.Reason // the reason code; zero means proto.ReasonWaiting
	What     string       // what the node waits for, unless one of the next fields says it
	Lacks    *Shortage    // the missing journals
	Founder  string       // the journal of the node that has to found the cluster
	Survivor string       // the journal of a node that is missing from a forced quorum
	Rivals   []Reply      // nodes with other data, about which an operator has to decide

	CanForce   bool // an operator can end the wait by forcing a quorum
	Superseded bool // an operator can end the wait with -force-quorum -supersede
}

// Shortage describes a group of which no majority can take part in a recovery. The journals of survivors
// are listed in Running and not in Missing, because an operator may give the id of a missing journal to
// an empty one.
type Shortage struct {
	Group   JournalGroup
	Missing []string
	Running []string // the journals of nodes that still have a tree
	Back    []string // journals that were rolled back: see State.hasGoneBack
}
