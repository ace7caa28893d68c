package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Pauses and timeouts of a node that looks for its cluster.
const (
	minSeekPause = 50 * time.Millisecond // first pause between two rounds; doubles up to maxSeekPause
	maxSeekPause = 250 * time.Millisecond
	settleTime   = time.Second            // pause between the two rounds that precede a founding
	logEvery     = 10 * time.Second       // between two log lines with the same reason to wait
	lastAnswers  = 100 * time.Millisecond // how long to wait for other seeds once one has a tree
)

// seeker is a node that has no tree yet. It asks the seeds, and answers other nodes that do the
// same.
type seeker struct {
	cfg            *Config
	seeds          []string
	lone           bool                               // the node has no seeds
	me             atomic.Pointer[handshake.Identity] // the source of the node's current hello
	rateLimitedLog handshake.LimitedLog
	callers        *callers
	answer         func() // lets this node answer others from now on

	findings Findings // what the node has learned about its data so far
	dispute  dispute
	low      lowFormat
	// failing is when takeTree began to fail. It is reset when the node chooses a step other than
	// StartAttach.
	failing time.Time

	// For recoveries.
	reader  *offerReader
	offered atomic.Pointer[store.Store] // the tree that this node sends to one that continues the cluster; nil: none
	copies  *snapshot.Copies
	journal atomic.Pointer[string] // the id of this node's journal, even while it is read; "": none
	ready   time.Time              // when this node could first continue the cluster
	turns   recovery.TurnTimer

	// The next fields record operators' decisions, and protect the node's data: see decision.go.
	decided  atomic.Pointer[timedDecision]
	original founder // the node whose journal this one has a copy of

	logged   atomic.Pointer[proto.Wait] // the reason to wait that was reported last
	loggedAt time.Time
	logLines int // how many reasons to wait were reported since loggedAt
}

// findCluster finds the cluster of cfg.Attach, or founds or recovers it with the other nodes there. It
// continues until ctx ends, and answers other nodes at l meanwhile. It sets me.Addr to the address at
// which the node can be dialed, and me.Journal. A node without seeds answers only once its journal names
// other journals, or it waits for an operator. Until then it may be about to found or restore a cluster
// of its own, which no caller may prevent. l can be nil for such a node.
func findCluster(
	ctx context.Context,
	cfg *Config,
	me *handshake.Identity,
	l *proto.HandoffListener,
) (Result, error) {
	began := time.Now()
	s := &seeker{cfg: cfg, seeds: cfg.seeds(), rateLimitedLog: handshake.LimitedLog{To: cfg.Log}, callers: newCallers(),
		findings: cfg.Earlier, copies: snapshot.NewCopies(func() int64 { return int64(time.Since(began)) })}
	s.lone = len(s.seeds) == 0
	if s.lone {
		s.seeds = []string{me.Addr}
	}

	s.reader = &offerReader{cfg: cfg, cluster: me.Cluster, wake: s.callers.wake}
	asking := *me
	asking.Seeds, asking.Members, asking.Stage = s.seeds, cfg.Members, proto.Stage_TAKING
	s.me.Store(&asking)
	if cfg.Decision != nil {
		s.takeDecision(cfg.Decision)
	}
	ctx, end := context.WithCancel(ctx)
	var answering sync.WaitGroup
	s.answer = sync.OnceFunc(func() {
		if l != nil {
			answering.Go(func() { s.answerOthers(ctx, l) })
		}
	})

	o, err := s.askUntilFound(ctx)
	end()
	answering.Wait()
	me.Addr, me.Journal = s.me.Load().Addr, s.reader.id
	return Result{Tree: o, Attach: cfg.Attach, Findings: s.findings}, err
}

// askUntilFound asks the seeds, and other nodes that it knows, in rounds until there is a tree.
func (s *seeker) askUntilFound(ctx context.Context) (*snapshot.State, error) {
	var before []seedReply
	for pause := minSeekPause; ; pause = min(2*pause, maxSeekPause) {
		own := s.updateOffer(ctx)
		if o := s.reader.current; s.cfg.Restore != nil && o != nil && (o.tree != nil || o.problem != nil) {
			return nil,
				fmt.Errorf("restore: the journal in %s has data already: start the node as usual to continue with that, or move the journal away",
					s.cfg.Recover)
		}

		rest := pause/2 + rand.N(pause)
		now, complete := s.askAll(ctx, own, before)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if s.noteSuperseder(now) || !complete {
			continue
		}

		next := s.decideRound(ctx, own, before, now)
		before = now

		news, why := s.news(), s.latestWait()
		switch next.Kind {
		case recovery.StartConfirm:
			rest = time.Millisecond
			if next.Pause > 0 && !s.lone {
				rest, news = next.Pause, nil
				why = proto.Wait{Cause: proto.ReasonStarting, For: health.ForMoment + "the nodes are about to start the cluster"}
			}
		case recovery.StartFound:
			if me := s.me.Load(); s.cfg.Restore != nil {
				return s.cfg.restoreCluster(ctx, me, founder{me.ID, me.Addr, s.reader.id})
			}
			return s.foundCluster(seedsOnly(len(s.seeds), now))
		case recovery.StartRecover:
			o, err := s.guardedTree(next.Decision, func() (*snapshot.State, error) {
				return s.continueCluster(ctx, next.Continue, now)
			})
			s.noteFounding(err)
			if err == nil {
				return o, nil
			}
			why = reasonAfter(err).describe()
			if !errors.Is(err, errMoreOffers) {
				news = nil // pause in full, since the failed attempt itself can signal news
			}
		case recovery.StartAttach:
			o, err := s.joinCluster(ctx, next, now)
			if err == nil {
				return o, nil
			}
			news, why = nil, reasonAfter(err).describe()
		case recovery.StartWait:
			why = s.explainWait(next.Obstacle, own, now).describe()
		}

		s.logWait(why)
		if !wait.ForChange(ctx, news, rest) {
			return nil, ctx.Err()
		}
	}
}

// decideRound notes the answers of a complete round, and returns the next step. It also starts and
// stops the timers that measure how long a step has been due.
func (s *seeker) decideRound(ctx context.Context, own ownState, before, now []seedReply) recovery.StartStep {
	s.learnAddr(now)
	s.noteHolder(own, now)
	if !slices.ContainsFunc(now, seedReply.hasTree) {
		s.reader.readAtOnce(ctx)
	}
	own.turns = s.turns.Turns(time.Now(), repliesOf(now), recovery.LimitsFor(s.me.Load().Times.Longest()))
	next := decideNext(own, len(s.seeds), before, now)

	s.turns.NoteStep(next)
	if next.Kind != recovery.StartAttach {
		s.failing = time.Time{}
	}
	if !next.IsRecovering() {
		s.ready = time.Time{}
	} else if s.ready.IsZero() {
		s.ready = time.Now()
	}
	return next
}

// explainWait adds details about the other nodes, and the commands that an operator can run, to an
// obstacle. It does so only if this node has an offer, and some node without a tree has data. In that
// case, or if the obstacle needs a decision, it also starts answering, so that an operator's commands
// reach this node.
func (s *seeker) explainWait(obstacle recovery.Obstacle, own ownState, round []seedReply) waitReason {
	r := waitReason{Obstacle: obstacle}
	if health.NeedsOperator(obstacle.Cause) {
		s.answer() // so that even a node without seeds can report why it waits
	}
	if !own.state.hasOffer() || !recovery.HasData(repliesOf(round)) {
		r.Rivals, r.CanForce = nil, false
		return r
	}

	s.answer()
	o := s.reader.current
	r.addRound(round)
	r.own, r.hosts, r.inMemory, r.noJournal = o.state, o.hosts, o.memory, own.state == journalNone
	r.command, r.supersededBy, r.drill = s.cfg.Command, s.findings.SupersededBy, s.me.Load().Drill
	return r
}

// news returns a channel that gets an element when this node has read its journal, or another node
// is in a new state. That ends a round, or the pause after it. Without recovery it is nil.
func (s *seeker) news() <-chan struct{} {
	if s.cfg.Recover == "" {
		return nil
	}
	return s.callers.wake
}

// logWait reports the reason to wait when it changes, and from time to time. A reason can change in
// each round, as when an error names a local port, so only a few in a row go to the log.
func (s *seeker) logWait(why proto.Wait) {
	before := s.latestWait()
	if time.Since(s.loggedAt) >= logEvery {
		s.loggedAt, s.logLines = time.Now(), 0
	} else if why.Cause == before.Cause && why.For == before.For {
		return
	}
	s.logged.Store(&why)
	s.cfg.reportWait(why)
	s.logLines++
	if s.logLines <= maxLogLines {
		s.cfg.Log.Info("waiting", "for", why.For)
	}
}

// maxLogLines limits the lines about waiting within logEvery.
const maxLogLines = 10

// latestWait returns the reason to wait that was reported last. Any goroutine may call it.
func (s *seeker) latestWait() proto.Wait {
	return *cmp.Or(s.logged.Load(), new(health.ForOthers(health.ForCluster)))
}

// askAll asks all nodes that it knows at the same time, and returns their replies, with those of the
// seeds first. It normally waits for every answer. Once the answers suffice to join or continue a
// cluster it does not wait for long, because a machine that is switched off does not answer at all. But
// it recovers no cluster without the answers of nodes that answered in the round before: they may have
// newer changes. It also waits for every answer once takeTree has kept failing for handshake.Timeout. A
// round is not complete if ctx ends or s.news interrupts it, as when a further node begins to look for
// the cluster.
func (s *seeker) askAll(ctx context.Context, own ownState, before []seedReply) (round []seedReply, complete bool) {
	addrs := s.knownAddrs()
	type answer struct {
		i int
		seedReply
	}
	answers := make(chan answer, len(addrs))
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, enough := context.WithCancel(ctx)
	defer enough()

	missing := make(map[string]bool)
	for i, addr := range addrs {
		missing[addr] = true
		round = append(round, seedReply{Addr: addr, Problem: errors.New("no answer yet")})
		asking.Go(func() { answers <- answer{i, s.askOne(ctx, addr)} })
	}
	round = append(round, s.ownReply(s.me.Load().Addr))

	var late <-chan time.Time
	joins, isLate := false, false
	needsFarSources := !s.failing.IsZero() && time.Since(s.failing) > handshake.Timeout
	for len(missing) > 0 && (!isLate || needsFarSources || (!joins && lacksKnown(before, missing))) {
		select {
		case a := <-answers:
			round[a.i] = a.seedReply
			delete(missing, a.Addr)
			next := decideNext(own, len(s.seeds), before, round)
			switch {
			case next.Kind == recovery.StartAttach && !joins && !own.state.hasOffer():
				// This wait is shorter than readDelay, so that the node decides before it begins to read its
				// journal.
				joins, late = true, time.After(lastAnswers/2)
			case next.Kind == recovery.StartAttach && !joins:
				joins, late = true, time.After(lastAnswers)
			case next.HasMajority() && late == nil:
				late = time.After(waitForStart)
			}
		case <-late:
			isLate = true
		case <-s.news():
			return round, false
		case <-ctx.Done():
			return round, false
		}
	}
	return round, true
}

// lacksKnown reports whether any node that answered in the previous round, or was refused as too old, has
// not answered yet.
func lacksKnown(before []seedReply, missing map[string]bool) bool {
	return slices.ContainsFunc(before, func(w seedReply) bool {
		return (w.Answered || w.tooOld() != nil) && missing[w.Addr]
	})
}

// ownReply is the answer of this node to itself.
func (s *seeker) ownReply(addr string) seedReply {
	me := s.me.Load()
	hello := me.Hello()
	hello.Offer = me.Offer(nil)
	return replyIn(hello, addr)
}

// replyIn returns the reply of the node at addr, which has sent a hello.
func replyIn(h *proto.Hello, addr string) seedReply {
	return seedReply{
		Addr:     addr,
		ID:       h.Id,
		Stage:    h.Stage,
		Answered: true,
		Tree:     h.Tree,
		Journal:  h.Journal,
		Offer:    h.Offer,
	}
}

// askOne exchanges hellos with the node at addr, which may be this one. The reply has a Problem if
// there is no answer, or if the settings of the two nodes allow no common founding.
func (s *seeker) askOne(ctx context.Context, addr string) seedReply {
	me := s.me.Load()
	if s.lone && addr == me.Addr {
		return s.ownReply(addr)
	}

	hello, err := me.Ask(ctx, addr)
	noConn := dialError(err)
	claimed := addr == s.cfg.Advertise
	switch {
	case errors.Is(err, handshake.ErrItself), claimed && noConn != nil:
		// A node may not be able to dial the address at which others reach it.
		return s.ownReply(addr)
	case err != nil:
		return seedReply{Addr: addr, Problem: cmp.Or(noConn, err)}
	}

	w := replyIn(hello, addr)
	w.Problem = checkFounder(me, hello)
	if claimed {
		w.Problem = errors.New("another node answers at this node's address: correct -advertise")
	}
	return w
}

// dialError returns why no connection was made, without the address and the name of the system call. It
// returns nil for all other errors.
func dialError(err error) error {
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || op.Op != "dial" {
		return nil
	}
	if no, ok := errors.AsType[syscall.Errno](err); ok {
		return no
	}
	return op.Err
}

// checkFounder returns an error if this node cannot found a cluster with the node that sent h,
// which has no tree.
func checkFounder(me *handshake.Identity, h *proto.Hello) error {
	switch {
	case h.Stage == proto.Stage_TREE:
		return nil
	case !slices.Equal(h.Seeds, me.Seeds):
		return fmt.Errorf("-peers is %.500s there, and %s here: give all nodes the same list",
			strings.Join(h.Seeds, " "), strings.Join(me.Seeds, " "))
	case int(h.Members) != me.Members:
		return fmt.Errorf("-members is %d there, and %d here: give all nodes the same number", h.Members, me.Members)
	case h.ReadsTakeSecret != me.ReadsTakeSecret():
		return fmt.Errorf("only one of the two nodes has %s: give all nodes the same secrets", secretenv.ROVariable)
	}
	return nil
}

// setStage changes the stage in the node's hello.
func (s *seeker) setStage(stage proto.Stage) {
	me := *s.me.Load()
	me.Stage = stage
	s.me.Store(&me)
}

// learnAddr finds the address at which other nodes dial this one, unless it is configured: the seed
// at which this node answers itself.
func (s *seeker) learnAddr(round []seedReply) {
	me := *s.me.Load()
	i := slices.IndexFunc(round, func(w seedReply) bool { return w.ID == me.ID })
	if i >= 0 && s.cfg.Advertise == "" {
		me.Addr = round[i].Addr
		s.me.Store(&me)
	}
}

// checkOwnAddr returns an error if other nodes cannot dial this one.
func (s *seeker) checkOwnAddr() error {
	if host, _, _ := net.SplitHostPort(s.me.Load().Addr); hostport.IsWildcard(host) {
		return fmt.Errorf("its own address: %q is %w", s.cfg.Addr, ErrNotDialable)
	}
	return nil
}

// takeTree fetches the tree from one of the nodes at next.AttachTo. Meanwhile this node's hello says
// Stage_TAKING, so that no other node founds a cluster with it.
func (s *seeker) takeTree(ctx context.Context, next recovery.StartStep, round []seedReply) (*snapshot.State, error) {
	if err := s.checkOwnAddr(); err != nil {
		return nil, err
	}
	s.setStage(proto.Stage_TAKING)
	addrs := s.prepareOwnTree(ctx, next.AttachTo, round)
	o, err := s.guardedTree(next.Decision, func() (*snapshot.State, error) {
		own := s.ownTree(ctx)
		own.undoLostFounding(s.cfg, round)
		me := s.me.Load()
		// Skip lagging senders only for a limited time, since a stuck node never catches up.
		if s.failing.IsZero() || time.Since(s.failing) < opinionTime(me.Times.Longest()) {
			addrs = own.withoutLaggards(addrs, round)
			if len(addrs) == 0 {
				return nil, errSendersBehind
			}
		}
		return own.attach(ctx, s.cfg, me, addrs)
	})
	if err != nil {
		s.failing = cmp.Or(s.failing, time.Now())
		s.setStage(proto.Stage_NONE)
	}
	return o, err
}

// foundCluster makes the tree of a new cluster. Its members are this node and the others, up to the
// configured number.
func (s *seeker) foundCluster(round []seedReply) (*snapshot.State, error) {
	s.setStage(proto.Stage_TAKING)
	first := s.cfg.clockRev()
	round = round[:min(len(round), max(1, s.cfg.Members))] // Members is 0 for a node without seeds
	var members []founder
	for _, w := range round {
		members = append(members, founder{w.ID, w.Addr, w.Journal})
	}
	s.cfg.Log.Info("founding a cluster", "members", addrsOf(members), "rev", first)
	return s.cfg.foundCluster(s.me.Load(), first, members...)
}
