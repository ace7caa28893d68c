package consensus

import "github.com/ha/doozer/consensus/internal/detector"

// ID identifies a doozerd process. Each start draws a new one, so a process that lost its memory
// never acts as the earlier one.
type ID = string

// Kind is the kind of a Message.
type Kind uint8

// The kinds of message. A message with a range [Lo, Hi) is usually about only some seqns of the range,
// which it is said to name. The receiver derives them from the config of each seqn.
const (
	// Invite opens the round Round (Paxos: prepare), at those seqns of [Lo, Hi) where the sender
	// coordinates that round.
	Invite Kind = 1 + iota
	// Rsvp promises the round Round (Paxos: promise), at those seqns of [Lo, Hi) where the receiver
	// coordinates that round. VRound and Value are the sender's latest vote, with VRound 0 for none.
	// Value can be a mutation only if the range is a single seqn.
	Rsvp
	// Nominate requests votes for Value (Paxos: accept), at those seqns of [Lo, Hi) where the sender
	// coordinates Round. Value can be a mutation only if the range is a single seqn. Flag means that the
	// sender has voted for Value, and Num is then as in a Vote.
	Nominate
	// Vote answers Nominate (Paxos: accepted), at those seqns of [Lo, Hi) where the receiver coordinates
	// Round. Num is the set of members that have a read lease from the sender, with a bit for each index
	// in the seqn's config. Flag marks a copy of a vote in round 1 for a member other than the owner.
	// Such a shared vote applies to the whole range.
	Vote
	// Reject refuses the round VRound because the sender has promised the higher round Round (Paxos:
	// nack). It applies to those seqns of [Lo, Hi) where the receiver coordinates VRound.
	Reject
	// Learn says that the value of Round was chosen (Paxos: commit), at those seqns of [Lo, Hi) where the
	// sender coordinates that round. Flag means that all other seqns of the range are nops.
	Learn
	// Value carries the value that was learned at all seqns of [Lo, Hi). The value can be a mutation only
	// if the range is a single seqn. Flag marks nops that the sender sends only to this receiver.
	Value
	// Skip says that the sender nominates nothing at the slots that it owns in [Lo, Hi). The sender has
	// sent its skips below the seqn Num to all members.
	Skip
	// Follow requests all values that the receiver applied or will apply, from Lo on. It is repeated as
	// long as they are needed.
	Follow
	// Behind says that the receiver needs a snapshot, because the sender no longer stores the entries up
	// to Lo, or they would take too long to send. Num is the number of bytes that the sender has applied
	// recently.
	Behind
	// Beat is the heartbeat. Lo is the sender's applied seqn, and Hi the highest seqn that it knows to be
	// in use. Flag means that Hi is beyond its window. IDs are the members that it hears. Num is the time
	// on its clock if it requests a read lease, and the negated time if it requests only an answer.
	// VRound and Round carry the Paces of its detector.Report, and Value the Troubles.
	Beat
	// Ask requests the receiver's highestVoted, for a linearizable read. Num identifies the question.
	Ask
	// Seen answers the Ask with the same Num. Lo is the highest seqn at which the sender voted for,
	// nominated or learned a mutation.
	Seen
	// Forward asks a member to nominate the mutation in Value. Num is a new number for each Forward.
	// Round is 1 more than the highest Num that the sender knows the receiver to have refused.
	Forward
	// ForwardApplied answers the Forward with the same Num: the mutation was applied at the seqn Lo, and
	// Round is its result code.
	ForwardApplied
	// ForwardRefused answers the Forward with the same Num: the mutation was not proposed, and never will
	// be. Num 0 announces that the sender has retired, and refuses all mutations from now on.
	ForwardRefused
	// Grant answers a Beat, and Num repeats the time in that Beat. If it grants a read lease, Lo is the
	// sender's highestVoted when it first granted the lease (renewals repeat it), and Round is the length
	// of the read lease in nanoseconds. The two nodes need not agree on that length.
	Grant

	lastKind = Grant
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
