package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
)

// describeCluster combines two sources: the nodes' files in the tree, and this node's own view of
// the members, which is in status.
func describeCluster(status *proto.Status, r *registry) *clusterInfo {
	c := &clusterInfo{Node: status, Slots: []slotInfo{}, Nodes: []nodeInfo{}, Recovery: describeRecovery(status)}
	c.RecoverySummary = summarizeRecovery(status)
	for _, s := range r.slots {
		s.Unknown = s.ID != "" && r.find(s.ID).Addr == "" // without an address, a node is no member
		c.Slots = append(c.Slots, s)
	}

	for _, n := range r.nodes {
		c.Nodes = append(c.Nodes, r.describeNode(status, n, health.HearsMajority(status)))
	}
	for _, m := range status.Members {
		if r.find(m.ID).id == "" {
			c.Nodes = append(c.Nodes, r.describeNode(status, registered{id: m.ID}, false))
		}
	}

	slices.SortFunc(c.Nodes, func(a, b nodeInfo) int { return cmp.Compare(a.ID, b.ID) })
	return c
}

// describeNode returns the state of one node. majority says whether this node has quorum. If it is
// false, the result is not marked as writable.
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
		// The loop over the slots below corrects the role of real members. The status still lists a
		// removed member until the removal takes effect.
		n.Role = "shunned"
		n.Alive, n.Suspect, n.HeardMS, n.Applied = health.IsHeard(m), m.Suspect, m.HeardMS, max(n.Applied, m.Applied)
		if n.Alive {
			speed := health.Speeds(status)[m.ID]
			n.Slow, n.AnswerUS, n.Cut = speed.Slow, speed.Answer.Microseconds(), max(0, countHeard(status)-m.Links)
		}
		lag = max(0, health.NewestRev(status)-n.Applied)
	}

	for _, s := range r.slots {
		if s.ID == n.ID {
			n.Role, n.Slot, n.Member = "member", s.Slot, true
		} else if s.Lost == n.ID && !n.Member {
			n.Role = "shunned"
		}
	}

	if n.ID == status.ID {
		n.Alive, n.Applied, lag = true, status.Applied, health.NewestRev(status)-status.Applied
	}
	if n.Alive && lag >= 0 {
		n.Lag = &lag
	}
	n.Writable = n.Alive && files.Writable && majority
	n.Health, n.State = n.assess(status)
	return n
}

// assess returns the health of a node, and its state in words. st is the status of this node.
func (n *nodeInfo) assess(st *proto.Status) (nodeHealth, state string) {
	switch {
	case slices.ContainsFunc(recoveryOf(st).Conflicts, func(c proto.Conflict) bool { return c.Addr == n.Addr }):
		return down, "has another cluster's data"
	case !n.Alive && health.IsHeardByAny(st, n.ID):
		return weak, "cut off from this node"
	case !n.Alive && n.HeardMS < 0:
		return down, "unreachable"
	case !n.Alive:
		return down, "unreachable for " + formatSilence(time.Duration(n.HeardMS)*time.Millisecond)
	case n.Role == "shunned":
		return weak, "alive, without its slot"
	case slices.Contains(st.Restarting, n.Addr):
		return weak, "keeps restarting"
	case slices.Contains(st.Uncallable, n.ID):
		return weak, "accepts no connection"
	case n.Suspect:
		return weak, "suspect"
	case n.Slow && n.AnswerUS > 0:
		return weak, fmt.Sprintf("slow: answers in %.1f ms", float64(n.AnswerUS)/1000)
	case n.Slow:
		return weak, "slow"
	case n.Cut == 1:
		return weak, "cut off from 1 other"
	case n.Cut > 1:
		return weak, fmt.Sprintf("cut off from %d others", n.Cut)
	}
	return well, well
}

// noteOutage corrects the nodes without a fault of their own, for a cluster that is down. The only sign of life of
// another follower is a write, so its state is unknown then.
func (c *clusterInfo) noteOutage() {
	for i := range c.Nodes {
		switch n := &c.Nodes[i]; {
		case n.Health != well:
		case n.Member || n.ID == c.Node.ID:
			n.Health, n.State = weak, "runs, but the cluster is down"
		default:
			n.Health, n.State = weak, "unknown while the cluster is down"
		}
	}
}

func formatSilence(d time.Duration) string {
	if d < 2*time.Minute {
		return fmt.Sprintf("%.0f s", d.Seconds())
	}
	return fmt.Sprintf("%.0f min", d.Minutes())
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

// countHeard returns how many members this node has heard recently.
func countHeard(status *proto.Status) (n int) {
	for _, m := range status.Members {
		if health.IsHeard(m) {
			n++
		}
	}
	return n
}

// The states of a cluster or a node, as /v1/cluster names them.
const (
	well = "well"
	weak = "weak" // at risk
	down = "down"
)

// healthName returns the name of a state in /v1/cluster.
func healthName(s health.State) string { return []string{well, weak, down}[s.Rank()] }

// describeRecovery returns sentences about recovery for the page.
func describeRecovery(st *proto.Status) (sentences []string) {
	r := st.Recovery
	lines := append([]string{status.Awaited("this node", r)}, status.Lines(r, status.AddrFirst)...)
	for _, line := range append(lines, status.OwnJournal("this node", r), status.OwnVerification("this node", r)) {
		if line != "" {
			sentences = append(sentences, asSentence(line))
		}
	}
	return sentences
}

// summarizeRecovery returns the short form of describeRecovery.
func summarizeRecovery(st *proto.Status) string {
	lines := status.Summary(st.Recovery, st.Time)
	for i, line := range lines {
		lines[i] = asSentence(line)
	}
	return strings.Join(lines, " ")
}

func asSentence(line string) string { return strings.ToUpper(line[:1]) + line[1:] + "." }

// journalInfo is a row in the table of journals.
type journalInfo struct {
	Addr string `json:"addr"`
	status.Cells
}

// describeJournals returns a row for each member, and for each other node with a journal. others has
// the reports of the other nodes, by id.
func describeJournals(st *proto.Status, nodes []nodeInfo, others map[string]*proto.OwnJournal) (rows []journalInfo) {
	for _, n := range nodes {
		own := others[n.ID]
		if n.ID == st.ID {
			own = recoveryOf(st).Own
		}
		if n.Member || own != nil {
			rows = append(rows, journalInfo{n.Addr, status.CellsOf(n.Addr, st.Recovery, own, st.Time)})
		}
	}
	slices.SortFunc(rows, func(a, b journalInfo) int { return cmp.Compare(a.Addr, b.Addr) })
	return rows
}

// recoveryOf returns a node's state of recovery. It is zero for a node that does not report it.
func recoveryOf(status *proto.Status) *proto.RecoveryStatus {
	return cmp.Or(status.Recovery, new(proto.RecoveryStatus))
}

// This file shows the verdict of package health over HTTP.

// healthInfo is the answer of /v1/health.
type healthInfo struct {
	State    health.State   `json:"state"`
	Findings health.Verdict `json:"findings"`        // the worst first
	Steps    string         `json:"steps,omitempty"` // the command that prints the manual for the first finding
	// Warning is set if the state is "well", but the cluster has only two members.
	Warning string `json:"warning,omitempty"`
}

// writeHealth answers with a verdict. The status is 503 while the state is "down", because monitors and
// load balancers read only the status. st is the node's status, which is needed only while the state is "well".
func writeHealth(w http.ResponseWriter, v health.Verdict, st *proto.Status) {
	code, info := http.StatusOK, healthInfo{State: v.State(), Findings: v, Steps: v[0].Steps()}
	switch v.State() {
	case health.Down:
		code = http.StatusServiceUnavailable
	case health.Well:
		info.Warning = health.ToleranceWarning(st)
	}
	writeJSON(w, code, info)
}

// serveHealth answers with the node's verdict.
func (rq *request) serveHealth() error {
	st, err := rq.statusInTime()
	writeHealth(rq.w, rq.assess(st, err), st)
	return nil
}

// assess returns the verdict for the sender, from the result of a request for the node's status. It
// names no directory that the sender cannot see.
func (rq *request) assess(st *proto.Status, err error) health.Verdict {
	switch {
	case errors.Is(err, api.ErrReadonly): // The node has stopped, and its process looks for the cluster again.
		own := health.NewWait("this node", health.ForOthers(health.ForCluster))
		return health.Assess(health.Facts{Waiting: []health.Wait{own}})
	case errors.Is(err, context.DeadlineExceeded):
		return health.Assess(health.Facts{Stuck: errors.New("its main loop does not answer")})
	case err != nil:
		return health.Assess(health.Facts{Stuck: err})
	}
	visible.HideStatus(st, rq.who.User())
	facts := health.ReadFacts(st, rq.cfg.Store.View())
	facts.Busiest, facts.OtherRejections = rq.busiestClient, rq.otherRejections
	return health.Assess(facts)
}

// rejectionsWithin limits how long a verdict waits for the rejections at the other nodes.
const rejectionsWithin = 250 * time.Millisecond

// otherRejections returns the rejections at the other nodes, as far as the sender may see them.
func (rq *request) otherRejections() []proto.Rejection {
	ctx, cancel := context.WithTimeout(rq.ctx, rejectionsWithin)
	defer cancel()
	others := &proto.Status{Rejections: rq.cfg.Node.OtherRejections(ctx)}
	visible.HideStatus(others, rq.who.User())
	return others.Rejections
}

// verdictText returns a verdict with a line for each finding.
func verdictText(v health.Verdict) string { return strings.Join(v.Lines(), "\n") + "\n" }

// verdictPage returns a verdict as plain text for a browser. Each clause has a line, and so has a
// command, which can be copied as it is.
func verdictPage(v health.Verdict, commands []string) (text string) {
	breaks := []string{"; ", ";\n", health.ForDecision, health.ForDecision + "\n\n"}
	for _, command := range commands {
		breaks = append(breaks, " "+command, "\n\n    "+command)
	}
	inLines := strings.NewReplacer(breaks...)
	for _, f := range v {
		text += string(f.State) + ": " + inLines.Replace(f.Why) + "\n\n" + f.Cure + ".\n\n"
	}
	return text + "steps: " + v[0].Steps()
}

// healthMetrics sends a health verdict as metrics. Alerts fire on the labels state and cause, which are
// stable, and take their texts from the other labels.
func healthMetrics(to metrics, v health.Verdict) {
	gauge(to, "health", "The state of the cluster, as this node sees it: 0 well, 1 at risk, 2 down.", v.State().Rank())
	for _, f := range v {
		gauge(to, "health_info", "Always 1; a series for each line that doozer status begins with.",
			1, "state", string(f.State), "cause", f.Cause.Name, "why", f.Why, "cure", f.Cure, "section", f.Section())
	}
}
