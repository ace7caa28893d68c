package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/proto"
)

// silence is how long a live member may stay unheard. In a healthy cluster members hear each other
// many times a second.
const silence = time.Second

// describeCluster combines two sources: the nodes' files in the tree, and this node's own view of
// the members, which is in status.
func describeCluster(status *proto.Status, r *registry) *clusterInfo {
	c := &clusterInfo{Node: status, Slots: []slotInfo{}, Nodes: []nodeInfo{}, Recovery: describeRecovery(status)}
	for _, s := range r.slots {
		s.Unknown = s.ID != "" && r.find(s.ID).Addr == "" // without an address, a node is no member
		c.Slots = append(c.Slots, s)
	}

	c.Health, c.Summary = summarizeCluster(status, c.Slots)
	for _, n := range r.nodes {
		c.Nodes = append(c.Nodes, r.describeNode(status, n, c.Health != down))
	}
	for _, m := range status.Members {
		if r.find(m.ID).id == "" {
			c.Nodes = append(c.Nodes, r.describeNode(status, registered{id: m.ID}, false))
		}
	}

	slices.SortFunc(c.Nodes, func(a, b nodeInfo) int { return cmp.Compare(a.ID, b.ID) })
	return c
}

// describeNode returns the state of one node. majority says whether this node hears a majority;
// without one, no node takes writes.
func (r *registry) describeNode(status *proto.Status, files registered, majority bool) nodeInfo {
	n := nodeInfo{
		ID: files.id, Addr: files.Addr, Host: files.Hostname, Version: files.Version, Applied: files.Applied,
		Role: "follower", HeardMS: -1, Alive: files.sign > 0 && files.sign >= r.old,
	}
	lag := files.pulseLag(len(status.Members))

	for _, m := range status.Members {
		if m.ID != n.ID {
			continue
		}
		n.Role = "shunned" // unless it has a slot: the status lists a removed member until that takes effect
		n.Alive, n.Suspect, n.HeardMS, n.Applied = isHeard(&m), m.Suspect, m.HeardMS, max(n.Applied, m.Applied)
		if n.Alive {
			n.Slow, n.AnswerUS, n.Cut = m.Slow, m.AnswerUS, max(0, countMembers(status).alive-m.Links)
		}
		lag = max(0, newestRev(status)-n.Applied)
	}

	for _, s := range r.slots {
		if s.ID == n.ID {
			n.Role, n.Slot, n.Member = "member", s.Slot, true
		} else if s.Lost == n.ID && !n.Member {
			n.Role = "shunned"
		}
	}

	if n.ID == status.ID {
		n.Alive, n.Applied, lag = true, status.Applied, newestRev(status)-status.Applied
	}
	if n.Alive && lag >= 0 {
		n.Lag = &lag
	}
	n.Writable = n.Alive && files.Writable && majority
	return n
}

// pulseLag returns how many revisions a node was behind when it wrote its last pulse, or -1 before
// the first pulse. In an idle cluster the pulse lands in one of the next positions of the log, and
// one of these belongs to each member. So a distance of up to their number is no lag.
func (n registered) pulseLag(members int) int64 {
	if n.pulse == 0 {
		return -1
	}
	return max(0, n.pulse-n.Applied-int64(members))
}

// isHeard reports whether this node heard a member recently, so that it counts as alive.
func isHeard(m *proto.MemberStatus) bool {
	return m.HeardMS >= 0 && m.HeardMS < silence.Milliseconds()
}

// The health of a cluster.
const (
	well = "well"
	weak = "weak" // members are silent or slow, slots need a node, or there is hardly any room
	down = "down" // this node hears no majority
)

// summarizeCluster returns the cluster's health and a few sentences about it: mainly how many more
// members it can lose, but also which slots need a node, and which limits are nearly reached.
func summarizeCluster(status *proto.Status, slots []slotInfo) (health, sentences string) {
	members := countMembers(status)
	health, sentences = members.summarizeAlive()

	problems := summarizeSlots(slots) + summarizeRoom(status) + summarizeJournals(status)
	if members.slow > 0 && health != down {
		problems = " " + members.summarizeSlow() + problems
	}
	if problems != "" && health == well {
		health = weak
	}
	return health, sentences + problems
}

// summarizeSlots names the slots that need a node.
func summarizeSlots(slots []slotInfo) (sentences string) {
	free := 0
	for _, s := range slots {
		if s.Unknown {
			sentences += fmt.Sprintf(" No node has the id in slot %s.", s.Slot)
		} else if s.ID == "" {
			free++
		}
	}

	switch free {
	case 0:
		return sentences
	case 1:
		return sentences + " 1 slot is free, for the next node that attaches."
	}
	return sentences + fmt.Sprintf(" %d slots are free, for the next nodes that attach.", free)
}

// nearlyFull is the percentage of its limit at which the summary mentions a store or directory. An
// alert uses the same value.
const nearlyFull = 90

// summarizeRoom names what is nearly full: the store, directories with a quota, or this node.
func summarizeRoom(status *proto.Status) (sentences string) {
	mention := func(what string, used, most int64) {
		if part := float64(used) / float64(max(most, 1)) * 100; most >= 0 && part >= nearlyFull {
			sentences += fmt.Sprintf(" %s is %.0f %% full.", what, part)
		}
	}
	mention("The store", status.Bytes, status.MaxBytes)
	for _, q := range status.Quotas {
		mention(q.Dir, q.Bytes, q.MaxBytes)
	}
	if status.RefusesClients() {
		sentences += " This node has refused clients in the last minutes, because it was full."
	}
	return sentences
}

// memberCounts says how many members there are, how many of them this node hears, and how many of
// those are slow.
type memberCounts struct{ all, alive, slow, quorum int }

func countMembers(status *proto.Status) memberCounts {
	c := memberCounts{all: len(status.Members), quorum: status.Quorum}
	for _, m := range status.Members {
		if isHeard(&m) {
			c.alive++
			if m.Slow {
				c.slow++
			}
		}
	}
	return c
}

// summarizeAlive says how many more members the cluster can lose.
func (c memberCounts) summarizeAlive() (health, sentence string) {
	silent, spare := c.all-c.alive, c.alive-c.quorum
	state := "all well"
	if c.slow > 0 {
		state = "all alive"
	}

	switch {
	case spare < 0:
		return down, fmt.Sprintf("No majority is heard: nothing can be written. %s.", areSilent(silent, c.all))
	case silent > 0 && spare == 0:
		return weak, areSilent(silent, c.all) + ": the loss of one more stops writes."
	case silent > 0:
		return weak, fmt.Sprintf("%s: it survives the loss of %d more.", areSilent(silent, c.all), spare)
	case c.all == 1:
		return well, "1 member, and it is well: its loss stops writes."
	case spare == 0:
		return well, fmt.Sprintf("%d members, %s: the loss of 1 stops writes.", c.all, state)
	}
	return well, fmt.Sprintf("%d members, %s: it survives the loss of %d.", c.all, state, spare)
}

// summarizeSlow says how many members are slow, and whether the others are just a majority. Then
// the loss of one more makes all writes wait for a slow member.
func (c memberCounts) summarizeSlow() string {
	sentence := fmt.Sprintf("%d of %d members are slow", c.slow, c.all)
	if c.slow == 1 {
		sentence = fmt.Sprintf("1 of %d members is slow", c.all)
	}
	if c.alive-c.slow <= c.quorum {
		sentence += ": the loss of a quick one slows down all writes"
	}
	return sentence + "."
}

// areSilent returns a clause that says how many of the members are silent.
func areSilent(silent, members int) string {
	switch {
	case members == 1:
		return "The only member is silent"
	case silent == 1:
		return fmt.Sprintf("1 of %d members is silent", members)
	}
	return fmt.Sprintf("%d of %d members are silent", silent, members)
}

// describeRecovery returns sentences about recovery for the page.
func describeRecovery(st *proto.Status) (sentences []string) {
	r := st.Recovery
	lines := append([]string{status.Awaited("this node", r)}, status.Lines(r)...)
	for _, line := range append(lines, status.OwnJournal("this node", r)) {
		if line != "" {
			sentences = append(sentences, strings.ToUpper(line[:1])+line[1:]+".")
		}
	}
	return sentences
}

// summarizeJournals says in a sentence how many of the members' journals are behind or silent.
func summarizeJournals(st *proto.Status) string {
	recovery := recoveryOf(st)
	late, all := len(status.Late(recovery)), len(recovery.Journals)
	switch {
	case late == 0:
		return ""
	case status.IsLate(recovery.BehindMS):
		return fmt.Sprintf(" %d of %d journals are behind or silent: a power cut loses the changes since.", late, all)
	case late == 1:
		return fmt.Sprintf(" 1 of %d journals is behind or silent.", all)
	}
	return fmt.Sprintf(" %d of %d journals are behind or silent.", late, all)
}

// recoveryOf returns a node's state of recovery. It is zero for a node that does not report it.
func recoveryOf(status *proto.Status) *proto.RecoveryStatus {
	return cmp.Or(status.Recovery, new(proto.RecoveryStatus))
}
