package consensus

import "github.com/ha/doozer/consensus/internal/detector"

// ID identifies a doozerd process. Each start draws a new one, so a process that lost its memory
// never acts as the earlier one.
type ID = string

// Kind is the kind of a Message.
type Kind uint8

// The kinds of message, with the fields that each uses. "Named" are the seqns of
// [Lo, Hi) that the message is about. The receiver derives them from the config
// of each seqn.
const (
	// Invite opens round Round (Paxos: prepare). Lo, Hi, Round. Named: those whose
	// round the sender coordinates.
	Invite Kind = 1 + iota
	// Rsvp promises round Round to its coordinator, the receiver, and contains the
	// latest vote (promise). Lo, Hi, Round, VRound (0: none), Value (a mutation only
	// at a single seqn). Named: those whose round the receiver coordinates.
	Rsvp
	// Nominate requests votes for Value (accept). Lo, Hi, Round, Value (a mutation
	// only at a single seqn). With Flag, the sender has voted for Value, and Num is
	// as in its Vote. Named: those whose round the sender coordinates.
	Nominate
	// Vote answers Nominate (accepted). Lo, Hi, Round; Num: the members with a read
	// lease from the sender at that time, a bit for each place in the seqn's config.
	// Named: those whose round the receiver coordinates. With Flag, it is a shared
	// vote in round 1, for a member that is not the owner. Named: all.
	Vote
	// Reject says that the sender promised Round, which is higher than VRound (nack).
	// Lo, Hi, Round, VRound. Named: those whose round VRound the receiver coordinates.
	Reject
	// Learn says that the value of Round was chosen (commit). Lo, Hi, Round, Flag.
	// Named: those whose round the sender coordinates. With Flag, all others of the
	// range are nops.
	Learn
	// Value contains a learned value. Lo, Hi, Value (a mutation only at a single
	// seqn); Flag: these are nops that the sender tells the receiver alone. Named: all.
	Value
	// Skip says that the sender nominates nothing at its slots. Lo, Hi; Num: the
	// sender told all members its skips below. Named: those that the sender owns.
	Skip
	// Follow requests all values that the receiver applied or will apply, from Lo
	// on. It is repeated as long as they are needed. Lo.
	Follow
	// Behind says that the sender no longer stores the seqns up to Lo, or that they would take too
	// long, so that the receiver needs a snapshot. Lo; Num: the bytes that the sender has applied
	// lately, or 0 from released nodes.
	Behind
	// Beat is the heartbeat. Lo: applied; Hi: the highest use that the sender knows;
	// IDs: the members that it hears; Flag: Hi is beyond its window; Num: the time of
	// the sender's clock, if it requests a read lease; the same as a negative number
	// if it requests only an answer. VRound, Round, Value: Paces and Troubles of detector.Report.
	Beat
	// Ask requests the receiver's highestVoted. Num: the question.
	Ask
	// Seen answers Ask. Num: the question; Lo: the highest seqn at which the
	// sender voted for, nominated or learned a mutation.
	Seen
	// Forward forwards a mutation to a member. Num: a new number for each; Round: 1 more than the
	// highest number whose refusal arrived from the receiver, or 0 from released nodes; Value.
	Forward
	// ForwardApplied answers Forward: applied at Lo. Num; Lo; Round: the result code.
	ForwardApplied
	// ForwardRefused answers Forward: not proposed, and never will be. Num. With Num 0 it
	// announces that the sender has retired, and refuses all from now on.
	ForwardRefused
	// Grant answers a Beat. Num: the time in that Beat. If it grants a read lease, Lo: the
	// sender's highestVoted when it began to hold the receiver; Round: the length of
	// the read lease in nanoseconds, which may differ between the two.
	Grant

	lastKind = Grant
)

// The earlier names of Forward, ForwardApplied and ForwardRefused.
const (
	Pass    = Forward
	Passed  = ForwardApplied
	Refused = ForwardRefused
)

// maxIDs limits the ids in a message.
const maxIDs = detector.MaxReported

// maxRound limits the rounds of an instance. It is far above what backOff allows, and far below an
// overflow.
const maxRound = 1 << 30

// Message is sent from one machine to another. The network may lose, duplicate, delay and reorder
// it. A nil Value is a nop. Values are shared, and never modified.
type Message struct {
	Kind   Kind
	Lo, Hi int64 // seqns, [Lo, Hi)
	Round  int64
	VRound int64
	Num    int64
	Value  []byte
	IDs    []ID
	Flag   bool
}

// ranged reports whether messages of kind k name seqns by [Lo, Hi).
func (k Kind) ranged() bool {
	switch k {
	case Invite, Rsvp, Nominate, Vote, Reject, Learn, Value, Skip:
		return true
	}
	return false
}

// valid reports whether msg is well formed.
func (msg *Message) valid() bool {
	if msg.Kind == 0 || msg.Kind > lastKind || len(msg.IDs) > maxIDs || msg.Lo < 0 {
		return false
	}
	if !msg.Kind.ranged() {
		return msg.Kind != Forward || len(msg.Value) > 0 && msg.Num > 0
	}

	switch {
	case msg.Lo < 1 || msg.Hi <= msg.Lo:
		return false
	case len(msg.Value) > 0 && msg.Hi != msg.Lo+1:
		return false
	case msg.Kind == Value || msg.Kind == Skip:
		return true
	case msg.Round < 1 || msg.Round > maxRound:
		return false
	case msg.Kind == Rsvp:
		return msg.VRound >= 0 && msg.VRound < msg.Round && (msg.VRound > 0 || len(msg.Value) == 0)
	case msg.Kind == Reject:
		return msg.VRound >= 1 && msg.VRound < msg.Round
	}
	return true
}

var kindNames = [...]string{"?", "INVITE", "RSVP", "NOMINATE", "VOTE", "REJECT", "LEARN", "VALUE", "SKIP",
	"FOLLOW", "BEHIND", "BEAT", "ASK", "SEEN", "PASS", "PASSED", "REFUSED", "GRANT"}

// String returns the name of the kind in Doozer's protocol.
func (k Kind) String() string {
	if k > lastKind {
		k = 0
	}
	return kindNames[k]
}
