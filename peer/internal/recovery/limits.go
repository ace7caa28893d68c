package recovery

import "time"

// Limits are the times for which a node waits for others in a recovery. Each question, copy and
// link between two nodes begins with a handshake, which takes seconds on a slow network. So each
// limit allows for the handshakes that it waits for.
type Limits struct {
	// Turn is how long a node has to found the cluster before the next node stands in. It covers two
	// rounds of questions.
	Turn time.Duration

	// FirstCommit is how long the members of a recovered cluster have to agree on a first change. It
	// covers four handshakes: a member finishes its round of questions, asks again, compares the
	// read-only secret, and requests the tree.
	FirstCommit time.Duration

	// NoQuorum is how long a node sees no sign of a quorum before it considers giving up its tree.
	// A node that has just taken the tree needs a link, and then a commit.
	NoQuorum time.Duration

	// Present is how long a node without a link counts as a Witness after a handshake.
	Present time.Duration
}

// LimitsFor returns the limits for a network on which a handshake takes the given time.
func LimitsFor(handshake time.Duration) Limits {
	return Limits{
		Turn:        2*time.Second + 2*handshake,
		FirstCommit: 10*time.Second + 4*handshake,
		NoQuorum:    2*time.Second + 2*handshake,
		Present:     3*time.Second + handshake,
	}
}
