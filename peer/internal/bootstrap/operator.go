package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// Operator runs the recovery commands that a person gives for the node on this machine: -follow,
// -force-quorum and -raise-revisions. A command changes no file. It asks the nodes as another node
// would, shows its plan, and then keeps sending the decision until the node serves. The nodes check the
// decision again, against the replies that they get themselves.
type Operator struct {
	Config  *Config                         // the configuration of the node on this machine
	Me      *handshake.Identity             // the identity with which the command connects to nodes
	Confirm func(plan string) (bool, error) // asks the person

	// Declare asks the person, after a confirmed plan of ForceQuorum, whether the cluster supersedes the
	// lost members. If Declare is nil, the question is not asked.
	Declare func() (bool, error)

	// Reverse is the value of -reverse: the id of the superseding cluster that the operator wants to
	// stop. See recovery.CheckReversal.
	Reverse string

	// ForceQuorum compares the survivors with Backup, or else with UsualBackup if that can be read.
	Backup, UsualBackup string
}

// ErrDeclined reports that the person has not confirmed a plan.
var ErrDeclined = errors.New("nothing was changed")

// The limits of a command.
const (
	repeatPause    = 200 * time.Millisecond
	commandTimeout = 5 * time.Minute // counts from the confirmation; allows for copying a large tree
	maxSurveyed    = 1024            // the most addresses that a command asks
)

// survey has the answers of all nodes that a command has reached.
type survey struct {
	own     recovery.Reply // the reply of the node on this machine
	replies []recovery.Reply
	byAddr  map[string]seedReply
}

// Follow makes the node give up its data, and join the cluster with an id.
func (op Operator) Follow(ctx context.Context, cluster string) error {
	s, err := op.surveyNodes(ctx)
	if err != nil {
		return err
	}
	undecided := s.own
	s.own.Decision.Follow = cluster
	own := s.own
	i := slices.IndexFunc(s.replies, func(r recovery.Reply) bool { return r.Quorum && own.HasChosen(r.State) })
	overrule := i >= 0 && recovery.Contests(undecided, s.replies[i])
	switch {
	case own.HasTree && own.State.Cluster == cluster:
		return op.awaitServing(ctx, own)
	case i >= 0 && recovery.Superseder(s.replies[i].State, s.replies...) != nil:
		return fmt.Errorf("the cluster %s is superseded: to keep its data, run -force-quorum -supersede on one of its machines", cluster)
	case own.Quorum && !overrule:
		return fmt.Errorf("the node at %s serves the cluster %s with quorum, and will not discard its data: "+
			"run the command on the machine of the node that waits", own.Addr, own.State.Cluster)
	case i < 0:
		return fmt.Errorf("no reachable node serves the cluster %.40q: see this node's log for the current cluster id", cluster)
	}

	givenUp, err := op.describeGivenUp(ctx, own.State, s.replies[i].State)
	if err != nil {
		return err
	}
	plan := fmt.Sprintf("The node at %s has %s.\nIt will give that up, and join the cluster %s of %s.\n"+
		"Its journal saves the old tree first, as %s, and its changes in a folder next to that.\n",
		own.Addr, describeState(own), s.replies[i].State.Cluster, s.replies[i].Addr,
		journal.DiscardedPattern(op.Config.Recover))
	if err := op.confirmPlan(plan + givenUp); err != nil {
		return err
	}
	s.own.Decision.Overrule = overrule
	return op.carryOut(ctx, s, []recovery.Reply{own})
}

// ForceQuorum makes the node and all survivors that it reaches continue without the other members. If
// supersede is set, the new cluster supersedes the other members without a further question. That can
// also settle a conflict.
func (op Operator) ForceQuorum(ctx context.Context, supersede bool) error {
	if supersede && op.Me.Drill {
		return errors.New("a drill cannot supersede a cluster: leave out -supersede")
	}
	s, err := op.surveyNodes(ctx)
	if err != nil {
		return err
	}
	for _, r := range s.replies {
		if errors.Is(r.Problem, handshake.ErrRefused) && !op.Me.Drill {
			return fmt.Errorf("a node is running, but the handshake with it fails: %w", r.Problem)
		}
	}
	s.own.Decision.Supersede = supersede
	plan, err := recovery.PlanForce(s.own, s.replies)
	if err != nil {
		return err
	}
	if err := recovery.CheckReversal(plan.From.State, op.Reverse, s.replies); err != nil {
		return err
	}

	backup, err := op.describeBackup(ctx, plan.From.State)
	if err != nil {
		return err
	}
	err = op.confirmPlan(describeForce(plan, s.replies, supersede, op.Me.Drill) + backup)
	if err == nil && !supersede && op.Declare != nil && !op.Me.Drill {
		supersede, err = op.Declare()
	}
	if err != nil {
		return err
	}
	s.own.Decision = recovery.Decision{Force: new(plan.Confirmed()), Supersede: supersede, Overrule: plan.Overrule}
	return op.carryOut(ctx, s, plan.Survivors)
}

// RaiseRevisions recovers the node's cluster above the revisions of the other side of a split brain.
// It does nothing if the cluster is above them.
func (op Operator) RaiseRevisions(ctx context.Context) error {
	s, err := op.surveyNodes(ctx)
	if err != nil {
		return err
	}
	nodes, err := recovery.PlanRaise(s.own, s.replies)
	if err != nil || nodes == nil {
		return err
	}

	plan := fmt.Sprintf("The cluster %s is at revision %d, and the other side of a split brain has used %d.\n"+
		"The members will recover it above that. Clients wait while they read their journals.\n"+
		"No write is lost. Files keep their revisions, and the holders of locks their tokens.\n",
		s.own.State.Cluster, s.own.State.Rev, s.own.RaiseAbove)
	if err := op.confirmPlan(plan); err != nil {
		return err
	}

	// Check again: the confirmation may have taken long, and the cluster must be stopped only if it can
	// still recover.
	if s, err = op.surveyNodes(ctx); err != nil {
		return err
	}
	if nodes, err = recovery.PlanRaise(s.own, s.replies); err != nil || nodes == nil {
		return err
	}
	s.own.Decision = recovery.Decision{Raise: s.byAddr[s.own.Addr].Tree, Overrule: true}
	return op.carryOut(ctx, s, nodes)
}

// describeState returns the revision, cluster and time of a node's data as text.
func describeState(r recovery.Reply) string {
	text := fmt.Sprintf("revision %d of the cluster %s", r.State.Rev, r.State.Cluster)
	if !r.Time.IsZero() {
		text += ", from " + r.Time.UTC().Format(time.RFC3339)
	}
	return text
}

// describeForce says what a forced quorum keeps, and what it may lose.
func describeForce(p *recovery.ForcePlan, replies []recovery.Reply, supersede, drill bool) string {
	var b strings.Builder
	b.WriteString("These nodes will be the only members:\n")
	for _, r := range p.Survivors {
		fmt.Fprintf(&b, "  %s has %s\n", r.Addr, describeState(r))
	}
	fmt.Fprintf(&b, "They will continue from revision %d, which %s has.\n", p.From.State.Rev, p.From.Addr)
	for _, r := range replies {
		switch {
		case r.Problem != nil && drill: // in a drill, the real nodes are expected to refuse
		case r.Problem != nil:
			fmt.Fprintf(&b, "No answer from %s\n", seedReply{Addr: r.Addr, Problem: r.Problem}.describeProblem())
		case !r.MayFollow(p.From.State):
			fmt.Fprintf(&b, "Left out, with other data: %s has %s\n", r.Addr, describeState(r))
		}
	}
	if len(p.Lost) > 0 {
		fmt.Fprintf(&b, "These journals are given up: %s.\n", strings.Join(p.Lost, ", "))
		b.WriteString("Writes after that revision are lost, even acknowledged ones.\n")
	}
	if drill {
		b.WriteString("This is a drill: it affects only nodes that run with -drill.\n")
	} else {
		b.WriteString("If the other machines run or return out of reach of these nodes, two clusters can serve.\n")
	}
	if supersede {
		b.WriteString("This cluster will supersede the other members: they stop serving when they meet it, and keep their data.\n")
	}
	for _, r := range p.Opponents {
		if r.Quorum {
			fmt.Fprintf(&b, "Warning: %s serves clients now, and will stop.\n", r.Addr)
		}
	}
	return b.String()
}

// confirmPlan returns an error unless the person confirms the plan.
func (op Operator) confirmPlan(plan string) error {
	if yes, err := op.Confirm(plan); err != nil || !yes {
		return cmp.Or(err, ErrDeclined)
	}
	return nil
}

// carryOut keeps sending s.own.Decision to the nodes until the node on this machine serves.
func (op Operator) carryOut(ctx context.Context, s *survey, nodes []recovery.Reply) error {
	decided := s.own.Decision
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	for _, r := range nodes {
		d := &proto.Decision{Journal: r.Journal, Tree: s.byAddr[r.Addr].Tree,
			Follow: decided.Follow, Supersede: decided.Supersede, Overrule: decided.Overrule, Raise: decided.Raise != ""}
		if decided.Force != nil {
			d.Force = handshake.EncodeState(*decided.Force)
		}
		sending.Go(func() { op.repeatDecision(ctx, r.Addr, d) })
	}
	return op.awaitServing(ctx, s.own)
}

// awaitServing returns when the node of own serves as decided, and its journal has that cluster.
func (op Operator) awaitServing(ctx context.Context, own recovery.Reply) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for wait.Sleep(ctx, repeatPause) {
		hello, err := op.Me.Ask(ctx, own.Addr)
		state := handshake.DecodeState(hello.GetOffer().GetState())
		switch {
		case err != nil || !hello.GetOffer().GetQuorum() || len(state.Groups) > 0 && state.Durable == 0:
		case own.Awaits(state):
		case own.Decision.Follow != "" && !own.HasChosen(state):
			return fmt.Errorf("the node now serves the cluster %s, which is not the one given to -follow", state.Cluster)
		case op.journalIsOf(ctx, state.Cluster):
			return nil
		}
	}
	return fmt.Errorf("the node or its journal is not ready, and their logs say why; the command can be repeated: %w", ctx.Err())
}

// journalIsOf reports whether the journal has a tree of a cluster. Until then, a restart of the node
// would undo the decision.
func (op Operator) journalIsOf(ctx context.Context, cluster string) bool {
	a, err := journal.DiskOf(ctx).Read(op.Config.Recover)
	return err == nil && a.LatestID() == cluster
}

// repeatDecision sends a decision to a node until ctx ends.
func (op Operator) repeatDecision(ctx context.Context, addr string, d *proto.Decision) {
	for more := true; more; more = wait.Sleep(ctx, repeatPause) {
		mine := op.Me.Hello()
		mine.Want, mine.Decision = handshake.NoLink, d
		if conn, _, err := handshake.Dial(ctx, addr, op.Me, mine); err == nil {
			conn.Close()
		}
	}
}

// surveyNodes asks the node on this machine, its seeds, and all nodes that any of them knows.
func (op Operator) surveyNodes(ctx context.Context) (*survey, error) {
	cfg := op.Config
	id, err := journal.DiskOf(ctx).ReadID(cfg.Recover)
	if err != nil {
		return nil, fmt.Errorf("cannot read the journal's id; run the command on the machine of a node, with its settings: %w", err)
	}

	s := &survey{byAddr: make(map[string]seedReply)}
	local := localAddr(cfg.Addr)
	for next := slices.Concat([]string{cmp.Or(cfg.Advertise, local)}, cfg.seeds(), []string{local}); len(next) > 0; {
		next = s.askNew(ctx, op.Me, next)
	}

	// A drill's journal is a copy, so its id would lead the command to the real node.
	for _, addr := range []string{cmp.Or(cfg.Advertise, local), local} {
		if !op.Me.Drill && handshake.IsDrillRefusal(s.byAddr[addr].Problem) {
			return nil, fmt.Errorf("the node at %s runs a drill: add -drill", addr)
		}
	}

	own := slices.IndexFunc(s.replies, func(r recovery.Reply) bool { return r.Journal == id })
	if own < 0 {
		why := cmp.Or(s.replies[0].Problem, errors.New("the journal is still being read, is damaged, or is a copy"))
		if op.Me.Drill {
			return nil, fmt.Errorf("no node of a drill answers with the journal in %s: start it with -drill: %w", cfg.Recover, why)
		}
		return nil, fmt.Errorf("no node answers with the journal in %s; the node must be running, and this command needs the node's secret: %w",
			cfg.Recover, why)
	}
	s.own = s.replies[own]
	// Ignore a failure at the local address, which the node's certificate may not cover.
	s.replies = slices.DeleteFunc(s.replies, func(r recovery.Reply) bool { return r.Addr == local && r.Problem != nil })
	return s, nil
}

// askNew asks the nodes at those addresses that have not been asked yet, and returns the addresses that
// these nodes know.
func (s *survey) askNew(ctx context.Context, me *handshake.Identity, addrs []string) (known []string) {
	var fresh []string
	for _, addr := range addrs {
		if _, asked := s.byAddr[addr]; !asked && len(s.byAddr) < maxSurveyed {
			s.byAddr[addr], fresh = seedReply{}, append(fresh, addr)
		}
	}

	round := askEach(ctx, me, fresh)
	for _, w := range round {
		s.byAddr[w.Addr] = w
		known = append(known, w.Offer.GetKnown()...)
	}
	s.replies = append(s.replies, repliesOf(round)...)
	return known
}

// localAddr returns an address at which a program of the same machine reaches a listener.
func localAddr(listen string) string {
	if host, port, err := net.SplitHostPort(listen); err == nil && hostport.IsWildcard(host) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}
