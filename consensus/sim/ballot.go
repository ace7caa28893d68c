package sim

import (
	"slices"

	"github.com/ha/doozer/consensus"
)

// ballot records what the members said about one seqn in their messages. A coordinator's own vote
// is not among them.
type ballot struct {
	noms    []nomination
	accs    []acceptance // by node
	nop     bool         // the owner skipped it, or a nop was learned without votes
	learned bool
	value   uint32
}

type nomination struct {
	round  int64
	value  uint32
	votes  uint64 // the nodes that voted, as bits
	absent uint64 // the coordinator, as a bit, if it abstains
}

type acceptance struct{ promised, voted int64 }

func (b *ballot) nominationIn(round int64) *nomination {
	for i := range b.noms {
		if b.noms[i].round == round {
			return &b.noms[i]
		}
	}
	return nil
}

// elementAt returns an element of a list, which it extends by zero values as far as necessary.
func elementAt[T any](list *[]T, i int) *T {
	*list = append(*list, make([]T, max(0, i+1-len(*list)))...)
	return &(*list)[i]
}

func (k *checker) ballotOf(s int64) *ballot { return elementAt(&k.ballots, int(s-k.base-1)) }

// checkSent checks what n sends after one run of its loop: first nominations, votes and skips, then
// the other messages. The order of messages to different nodes is unknown. But in one run a node
// may vote and then promise a higher round, never the other way round.
func (k *checker) checkSent(n *node, out []consensus.Outbound) {
	n.dests = n.dests[:0]
	for i := range out {
		to, ok := k.c.indexOf(out[i].To)
		if !ok {
			k.c.fail("%s: sends to %q", n.id, out[i].To)
			return
		}
		n.dests = append(n.dests, to)
		for j := range out[i].Msgs {
			k.checkRetired(n, &out[i].Msgs[j])
			switch msg := &out[i].Msgs[j]; msg.Kind {
			case consensus.Nominate:
				k.noteSent(n, msg)
				k.checkMessage(n, to, msg)
			case consensus.Forward:
				k.noteSent(n, msg)
			case consensus.Vote, consensus.Skip:
				k.checkMessage(n, to, msg)
			}
		}
	}

	for i, to := range n.dests {
		for j := range out[i].Msgs {
			switch msg := &out[i].Msgs[j]; msg.Kind {
			case consensus.Rsvp, consensus.Learn, consensus.Value:
				k.checkMessage(n, to, msg)
			}
		}
	}
}

// checkMessage checks msg for each seqn that it names.
func (k *checker) checkMessage(n *node, to int, msg *consensus.Message) {
	if msg.Hi-1 > n.applied+k.c.p.Alpha || msg.Hi <= msg.Lo || msg.Lo <= 0 {
		k.c.fail("%s: sends %s, its window ends at %d", n.id, showMessage(msg), n.applied+k.c.p.Alpha)
		return
	}

	speaker, round := n.index, msg.Round
	switch msg.Kind {
	case consensus.Vote, consensus.Rsvp:
		speaker = to
	case consensus.Skip:
		round = 1
	}

	for s := max(msg.Lo, k.base+1); s < msg.Hi && k.c.err == nil; s++ {
		named := msg.Kind == consensus.Value || msg.Kind == consensus.Vote && msg.Flag ||
			k.configOf(s).coordinator(s, round) == speaker
		switch {
		case named:
			k.checkMessageAt(n, s, msg)
		case msg.Kind == consensus.Learn && msg.Flag:
			k.checkLearned(n, s, 0)
		}
	}
}

func (k *checker) checkMessageAt(n *node, s int64, msg *consensus.Message) {
	switch msg.Kind {
	case consensus.Nominate:
		k.checkNomination(n, s, msg.Round, idOf(msg.Value))
	case consensus.Vote:
		k.checkVote(n, s, msg.Round)
	case consensus.Rsvp:
		k.checkPromise(n, s, msg)
	case consensus.Skip:
		k.checkSkip(n, s)
	case consensus.Value:
		k.checkLearned(n, s, idOf(msg.Value))
	case consensus.Learn:
		if nom := k.ballotOf(s).nominationIn(msg.Round); nom != nil {
			k.checkLearned(n, s, nom.value)
		} else {
			k.c.fail("%s: announces round %d of %d, which nominated nothing", n.id, msg.Round, s)
		}
	}
}

func (k *checker) checkNomination(n *node, s, r int64, value uint32) {
	b := k.ballotOf(s)
	nom := b.nominationIn(r)
	switch {
	case nom != nil && nom.value != value:
		k.c.fail("%s: nominates #%d and #%d in round %d of %d", n.id, nom.value, value, r, s)
	case nom != nil:
	case r == 1 && b.nop:
		k.c.fail("%s: nominates #%d at %d, which was skipped", n.id, value, s)
	case r > 1 && value != 0 && !k.broughtInRound1(n, s, value):
		k.c.fail("%s: round %d of %d nominates #%d, which round 1 did not", n.id, r, s, value)
	case r > 1 && !k.configOf(s).majority(b.promisedIn(r)|1<<n.index):
		k.c.fail("%s: nominates in round %d of %d without a quorum of promises", n.id, r, s)
	case r > 1 && n.retirement.abstainsFrom(s, value):
		b.noms = append(b.noms, nomination{round: r, value: value, absent: 1 << n.index})
	default:
		b.noms = append(b.noms, nomination{round: r, value: value})
	}
}

// promisedIn returns the nodes that reported a promise of round r, or of a higher one.
func (b *ballot) promisedIn(r int64) (set uint64) {
	for node, acc := range b.accs {
		if acc.promised >= r {
			set |= 1 << node
		}
	}
	return set
}

// broughtInRound1 reports whether value was nominated in round 1 of s. An owner without links
// nominates only to itself, so its later reports about that are accepted.
func (k *checker) broughtInRound1(n *node, s int64, value uint32) bool {
	b := k.ballotOf(s)
	if b.nominationIn(1) == nil && !b.nop && k.configOf(s).coordinator(s, 1) == n.index {
		b.noms = append(b.noms, nomination{round: 1, value: value})
	}
	nom := b.nominationIn(1)
	return nom != nil && nom.value == value
}

func (k *checker) checkVote(n *node, s, r int64) {
	b := k.ballotOf(s)
	nom, acc := b.nominationIn(r), elementAt(&b.accs, n.index)
	switch {
	case nom == nil:
		k.c.fail("%s: votes in round %d of %d, which nominated nothing", n.id, r, s)
		return
	case s <= n.settled:
		k.c.fail("%s: votes at %d, having applied %d", n.id, s, n.settled)
	case n.retirement.abstainsFrom(s, nom.value):
		k.c.fail("%s: votes at %d, having abstained above %d", n.id, s, n.retirement.lastVote)
	case acc.promised > r:
		k.c.fail("%s: votes in round %d of %d, having promised %d", n.id, r, s, acc.promised)
	}
	acc.voted = max(acc.voted, r)
	nom.votes |= 1 << n.index
}

func (k *checker) checkPromise(n *node, s int64, msg *consensus.Message) {
	b := k.ballotOf(s)
	acc := elementAt(&b.accs, n.index)
	if msg.VRound == 1 {
		k.broughtInRound1(n, s, idOf(msg.Value))
	}

	switch nom := b.nominationIn(msg.VRound); {
	case s <= n.settled:
		k.c.fail("%s: promises at %d, having applied %d", n.id, s, n.settled)
	case msg.VRound > 0 && nom != nil && nom.value != idOf(msg.Value):
		k.c.fail("%s: says it voted for #%d in round %d of %d, where #%d was nominated",
			n.id, idOf(msg.Value), msg.VRound, s, nom.value)
	case acc.voted < msg.Round && acc.voted > msg.VRound:
		k.c.fail("%s: says it voted in round %d of %d, but voted in %d", n.id, msg.VRound, s, acc.voted)
	}
	acc.promised = max(acc.promised, msg.Round)
}

func (k *checker) checkSkip(n *node, s int64) {
	b := k.ballotOf(s)
	if nom := b.nominationIn(1); nom != nil {
		k.c.fail("%s: skips %d, where it nominated #%d", n.id, s, nom.value)
	}
	b.nop = true
	k.checkLearned(n, s, 0)
}

// checkLearned compares the value that n learned at s with the votes, and with the value that other
// nodes learned.
func (k *checker) checkLearned(n *node, s int64, value uint32) {
	b := k.ballotOf(s)
	if b.learned {
		if b.value != value {
			k.c.fail("agreement: %s learned #%d at %d, where #%d was learned", n.id, value, s, b.value)
		}
		return
	}

	b.learned, b.value = true, value
	cfg := k.configOf(s)
	if len(cfg.members) == 1 {
		return // the only member sends no messages
	}

	// The quorum may include the coordinator's own vote, and that of n, which may apply a mutation
	// before its vote leaves.
	chosen := slices.ContainsFunc(b.noms, func(nom nomination) bool {
		voters := nom.votes | 1<<n.index | 1<<cfg.coordinator(s, nom.round)
		return nom.value == value && cfg.majority(voters&^nom.absent)
	})
	switch first := b.nominationIn(1); {
	case chosen:
	case value != 0:
		k.c.fail("%s: learned #%d at %d without a quorum", n.id, value, s)
	case first != nil:
		k.c.fail("%s: learned nop at %d without a quorum, where #%d was nominated", n.id, s, first.value)
	default:
		b.nop = true
	}
}
