package consensus

import "slices"

// A read returns every write that was acknowledged, or shown to any reader, before the read began.
//
// The reader asks the members of all configs that it knows for their highestVoted. Let p be the
// highest answer, or its own highestVoted or applied if that is higher. It waits until applied >=
// p. Then the nodes that answered, with the reader if it is a member, must be a majority of every
// config in (applied, applied + alpha], as known at that moment. Otherwise it asks again. Followers
// read in the same way.
//
// Why this suffices: suppose that a write above applied was acknowledged before the read began.
// Then everything below that write was chosen before, too. Let s be the first mutation above
// applied. Below s there are only nops, which change no membership, so config(s) is among the
// configs that were checked. A majority of it answered, and a quorum had voted for s before. Some
// member did both, and its answer was at least s. But the reader had applied the highest answer. So
// there is no such s.
//
// The configs known when the question was sent would not do: two changes of membership can lie in
// between (TestScriptStaleRead). A read does not join an earlier question, whose answers may predate a
// write that the read must see.

// reading is the part of a Machine with its open reads.
type reading struct {
	waiting   []uint64 // reads that wait for the next ASK to a quorum
	deadline  int64    // the deadline of the oldest waiting read
	questions []*question
	lastNum   int64 // the number of the last question (ASK to a quorum)
}

// question asks the members for their highestVoted. It serves the reads that waited when it was
// sent, and no later ones.
type question struct {
	num      int64
	keys     []uint64
	deadline int64 // the deadline of the question's oldest read
	asked    int64
	point    int64   // the highest answer so far: the reads need the state at this seqn
	answers  []*node // the nodes that answered, with this node itself
	grantors []*node // the nodes from which this node had a read lease when the question began
}

// maxQuestions limits the ASK requests for linearizable reads that are open at a time. Further reads
// wait for the next request.
const maxQuestions = 64

// askForReads opens a question for the waiting reads. It is sent only if the read leases are not
// sufficient. If they are, the reads wait until this node has applied the highest seqn that it or a
// grantor knew.
func (m *Machine) askForReads() {
	if len(m.reading.waiting) == 0 || len(m.reading.questions) >= maxQuestions {
		return
	}
	m.reading.lastNum++
	q := &question{num: m.reading.lastNum, keys: m.reading.waiting, deadline: m.reading.deadline, asked: m.now,
		point: max(m.applied, m.highestVoted), answers: []*node{m.self}, grantors: m.readLeaseGrantors()}
	for _, x := range q.grantors {
		q.point = max(q.point, x.granted.seen)
	}

	m.reading.waiting = nil
	m.reading.questions = append(m.reading.questions, q)
	if !m.answersSuffice(q) {
		m.sendQuestion(q)
	}
	m.answerReads()
}

// sendQuestion sends q to the members that have not answered it. It may be repeated under the same
// number, since every answer is given after the reads began.
func (m *Machine) sendQuestion(q *question) {
	q.asked = m.now
	for _, x := range m.nodes {
		if m.isMember(x) && !slices.Contains(q.answers, x) {
			m.send(x, Message{Kind: Ask, Num: q.num})
		}
	}
}

// onSeen records x's answer to this node's ASK for a linearizable read, unless enough members have
// already answered. Each further answer could raise question.point to a newer write, and keep the reads
// waiting. Ignoring an answer is safe, since it could have been lost.
func (m *Machine) onSeen(x *node, msg *Message) {
	for _, q := range m.reading.questions {
		if q.num != msg.Num {
			continue
		}
		if !slices.Contains(q.answers, x) && !m.answersSuffice(q) {
			q.point, q.answers = max(q.point, msg.Lo), append(q.answers, x)
			m.answerReads()
		}
		return
	}
}

// answerReads ends the reads for which this node has applied the highest answer (question.point), and
// for which a majority of every config of the following seqns has answered. It uses the configs known
// now, after everything up to the point was applied, not those known when the question was sent.
func (m *Machine) answerReads() {
	rest := m.reading.questions[:0]
	for _, q := range m.reading.questions {
		if m.applied >= q.point && m.answersSuffice(q) {
			m.endReads(q.keys, OK)
			continue
		}
		m.noteUse(q.point, m.self)
		rest = append(rest, q)
	}
	clear(m.reading.questions[len(rest):])
	m.reading.questions = rest
}

// answersSuffice reports whether the nodes that answered q are a majority of every config in (applied,
// applied+alpha]. In a config that includes this node, q.grantors count as having answered.
func (m *Machine) answersSuffice(q *question) bool {
	for i := range m.configs {
		c := &m.configs[i]
		var got members
		for _, x := range q.answers {
			if p := c.place(x); p >= 0 {
				got = got.with(p)
			}
		}
		if c.self >= 0 { // read leases count only for a member, since writes wait for no other node's vote
			for _, x := range q.grantors {
				if p := c.place(x); p >= 0 {
					got = got.with(p)
				}
			}
		}
		if !got.majority(len(c.nodes)) {
			return false
		}
	}
	return true
}

func (m *Machine) endReads(keys []uint64, status Status) {
	for _, key := range keys {
		m.out.Done = append(m.out.Done, Done{Key: key, Read: true, Seqn: m.applied, Status: status})
	}
}

// repeatQuestions sends the ASKs of linearizable reads again if answers are overdue. An answer may be
// lost, or the members may have changed.
func (m *Machine) repeatQuestions() {
	for _, q := range m.reading.questions {
		if !m.answersSuffice(q) && m.now-q.asked > m.repeatAfter(0, nil) {
			m.sendQuestion(q)
		}
	}
	m.answerReads()
}

// expireReads ends the reads whose deadline has passed, with NoQuorum.
func (m *Machine) expireReads() {
	rest := m.reading.questions[:0]
	for _, q := range m.reading.questions {
		if m.now < q.deadline {
			rest = append(rest, q)
			continue
		}
		m.endReads(q.keys, NoQuorum)
	}

	clear(m.reading.questions[len(rest):])
	m.reading.questions = rest
	if len(m.reading.waiting) > 0 && m.now >= m.reading.deadline {
		m.endReads(m.reading.waiting, NoQuorum)
		m.reading.waiting = nil
	}
}
