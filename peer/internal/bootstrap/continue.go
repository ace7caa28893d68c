package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/clock"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file implements recovery for a node without a tree: it offers its state to
// others, and founds the recovered cluster if recovering.go decides so.

// updateOffer refreshes the offer and the hello that other nodes get from this node, according to how
// far the journal has been read. It returns the node's own state.
func (s *seeker) updateOffer(ctx context.Context) ownState {
	before := s.reader.current
	own := s.reader.update(ctx)
	if err := s.syncSuperseder(ctx); err != nil && s.reader.id != "" {
		own = unusableJournal("its journal: " + err.Error())
	}
	own.id, own.journal = s.me.Load().ID, s.reader.id
	s.journal.Store(new(s.reader.id))
	o := s.reader.current
	if o != nil && o != before && s.cfg.Recover != "" {
		s.logOffer(o)
	}

	own.decision, own.failed = s.currentDecision(), s.findings.Founded
	if s.original.journal == own.journal {
		own.original = s.original.addr
	}
	if own.original != "" {
		o = new(offer) // offer nothing: if a journal and its copy both answer, a recovery uses neither
	}

	// The offer's State stays nil while the journal is being read.
	offer := &proto.Offer{Known: s.knownAddrs(), SupersededBy: ctl.FormatLine(s.findings.SupersededBy)}
	offer.AwaitsData = s.cfg.awaitsData(ctx)
	switch {
	case o != nil:
		offer.Highest, offer.Time, offer.State = o.highest, o.time, handshake.EncodeState(o.state)
	case s.reader.id == "":
		offer.State = new(proto.TreeState) // no journal: an empty state tells others not to wait
	}

	me := *s.me.Load()
	me.Offer = func(*proto.Hello) *proto.Offer { return offer }
	me.Journal, me.Offers, me.Stage = "", nil, proto.Stage_TAKING
	if own.state.hasOffer() {
		me.Stage = proto.Stage_NONE
	}

	me.Superseded = o != nil && s.findings.SupersededBy.Supersedes(o.state.Tip())
	var tree *store.Store
	if o != nil {
		me.Journal, me.Offers, tree = o.journal, offer.State, o.tree
	}
	s.offered.Store(tree)
	s.me.Store(&me)
	if !s.lone || o != nil && len(recovery.Union(o.state.Groups)) > 1 {
		s.answer()
	}
	return own
}

// logOffer logs the result of reading the journal.
func (s *seeker) logOffer(o *offer) {
	switch {
	case o.problem != nil:
		s.cfg.Log.Warn("the journal does not count for a recovery", "why", o.problem)
	case o.tree == nil:
		s.cfg.Log.Info("the journal is empty", "dir", s.cfg.Recover)
	default:
		s.cfg.Log.Info("this node has data from which the cluster can restart",
			"cluster", o.state.Cluster, "rev", o.state.Rev, "journal", o.journal)
	}
	s.logShortHistory(o)
}

// logShortHistory logs why the tree of an offer lacks a part of the journal's history, if it does.
func (s *seeker) logShortHistory(o *offer) {
	if o.short != nil {
		s.cfg.Log.Info("a part of the journal is unusable for the history", "why", o.short)
	}
}

// releaseOffer releases the tree that this node offers, because it is about to get another one. If
// that fails, it reads its journal again.
func (s *seeker) releaseOffer() {
	s.offered.Store(nil)
	s.reader.current = nil
}

// knownAddrs returns the addresses that this node asks: the seeds, the members in the tree that it
// offers, and the nodes that have asked it. A node with a restored journal asks only the seeds.
func (s *seeker) knownAddrs() []string {
	addrs := slices.Clone(s.seeds)
	if o := s.reader.current; o != nil {
		if o.state.IsUnbound() {
			return addrs
		}
		for _, addr := range o.known {
			if !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}
	return append(addrs, s.callers.others(addrs)...)
}

// isPlainRestart reports whether a recovery starts from the cluster's own journals, without a fault of
// theirs or a decision by an operator.
func isPlainRestart(next *recovery.RecoveredCluster) bool {
	return !next.From.HasTree && !next.From.State.IsUnbound() && !next.Forced && !next.MayLack && len(next.Back) == 0
}

// continueCluster founds the recovered cluster, after waiting for the nodes that may have newer changes.
func (s *seeker) continueCluster(
	ctx context.Context,
	next *recovery.RecoveredCluster,
	round []seedReply,
) (*snapshot.State, error) {
	wait := offerTimeout(next, round)
	if wait > 0 { // a silent member may still serve reads, under a read lease from a stopped member
		wait = max(wait, s.cfg.ReadersEnd)
	}
	if time.Since(s.ready) < wait {
		return nil, errMoreOffers
	}

	if err := s.checkOwnAddr(); err != nil {
		return nil, err
	}
	first, err := firstAbove(next, s.cfg.clockRev(), s.me.Load().Alpha)
	if err != nil {
		return nil, err
	}

	s.setStage(proto.Stage_TAKING)
	me := s.me.Load()
	members := membersOf(me.ID, next, round)
	for _, r := range next.Back {
		s.cfg.Log.Warn("a journal has gone back", "addr", r.Addr, "why", recovery.DescribeBack(r.Journal))
	}

	attrs := []any{"cluster", next.From.State.Cluster, "rev", next.From.State.Rev, "from", next.From.Addr,
		"members", addrsOf(members), "of", fmt.Sprint(len(next.Members) + len(next.Absent)), "first", first}
	if isPlainRestart(next) {
		attrs = append(attrs, "note", "this is the normal start from the journals after all nodes have stopped")
	}
	s.cfg.Log.Info("recovering the cluster", attrs...)
	st, err := s.offeredBy(ctx, next.From)
	if err != nil {
		return nil, err
	}
	v := st.View()
	if !next.From.State.MayBeFollowedBy(recovery.StateOf(v)) {
		return nil, fmt.Errorf("the data that %s offers has changed during the recovery", next.From.Addr)
	}

	if err := s.cfg.awaitClock(ctx, first); err != nil {
		return nil, err
	}
	if next.Shared && !slices.EqualFunc(next.From.State.Groups, recovery.StateOf(v).Groups, slices.Equal) {
		return nil, fmt.Errorf("the journal groups that %s offers have changed during the recovery", next.From.Addr)
	}

	now := me.Clock.FoundingTime(clock.PassedIn(v))
	report := recoveryreport.FormatRecovered(recoveryreport.DescribeRecovery(next, v, repliesOf(round), now))
	own := append(registry.NewFiles(me), store.File{Path: ctl.Last, Value: report})
	next.Size = s.cfg.Members
	return continueTree(treeIn(st), first, members, own, next).build(s.cfg.Limits, me, now)
}

// noteFounding records the result of continueCluster. No other node takes over as the founder while this
// node fetches the tree. So if the founding still fails after recovery.Limits.Turn, this node lets the
// others go first.
func (s *seeker) noteFounding(err error) {
	switch me := s.me.Load(); {
	case err == nil:
		s.findings.Founded = true
	case me.Stage == proto.Stage_TAKING:
		s.setStage(proto.Stage_NONE)
		if time.Since(s.ready) >= recovery.LimitsFor(me.Times.Longest()).Turn {
			s.findings.Founded, s.turns = true, recovery.TurnTimer{}
		}
	}
}

// offeredBy returns the tree that a node offers, which may be this one.
func (s *seeker) offeredBy(ctx context.Context, from recovery.Reply) (st *store.Store, err error) {
	me, own := s.me.Load(), s.ownTree(ctx)
	if from.ID == me.ID {
		return own.st, nil
	}
	own.yields = true // if the trees differ, take the sender's: it may have the only copy of the latest writes
	err = own.fetch(s.cfg, from.Addr, func(base *store.Store, build snapshot.Builder) (err error) {
		st, err = snapshot.FetchOffered(ctx, from.Addr, me, base, build)
		return err
	})
	return st, err
}

var errMoreOffers = &waitError{proto.ReasonStarting, "other nodes may have newer changes"}

// membersOf returns the processes that become members of a recovered cluster, this node first. It adds a
// placeholder for each address in next.Absent.
func membersOf(self string, next *recovery.RecoveredCluster, round []seedReply) (members []founder) {
	for journal, id := range next.Members {
		i := slices.IndexFunc(round, func(w seedReply) bool { return w.ID == id && id != "" })
		switch {
		case i < 0:
		case id == self:
			members = slices.Insert(members, 0, founder{id, round[i].Addr, journal})
		default:
			members = append(members, founder{id, round[i].Addr, journal})
		}
	}
	for _, addr := range next.Absent { // placeholders, until a node starts at each address
		members = append(members, founder{handshake.NewID(), addr, recovery.AbsentJournal(handshake.NewID())})
	}
	return members
}

func addrsOf(members []founder) (addrs []string) {
	for _, m := range members {
		addrs = append(addrs, m.addr)
	}
	return addrs
}
