package peer

import (
	"context"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/admission"
	"github.com/ha/doozer/store"
)

const (
	tickEarly   = 2 * time.Millisecond   // how much too early a turn may run a tick
	upkeepEvery = 100 * time.Millisecond // between two checks of the links, and of writes that wait for too long
	restAfter   = 2 * time.Second        // how long after the last client write heartbeats may slow down
)

// lowLoadSeqns is the largest number of log entries in flight, in the whole cluster, at which the load
// counts as low: see executor. A lone writer keeps one entry per member in flight.
const lowLoadSeqns = 12

// maxQuickFeed is how many bytes of mutations a turn sends to the journal itself under a high load.
// To wake another goroutine for so few would cost more than to send them.
const maxQuickFeed = 8 << 10

// loop owns the consensus machine, and is the only writer of the store. The executor runs its turns
// one after the other. All fields but the node belong to the turn that is running.
type loop struct {
	*node

	machine *consensus.Machine
	now     int64 // the beginning of the turn, by the monotonic clock
	// ticks wakes the loop's goroutine for the first tick. It also does so for later ticks unless a
	// poller has a timer.
	ticks   *time.Timer
	setTick func(time.Duration) // sets the time until the next tick
	upkept  int64
	wroteAt int64 // about when a file outside of /ctl last changed
	// saved is the latest revision that this node's journal has reported to be on disk, or 0.
	saved int64

	batch    batch
	out      consensus.Output
	applier  applier
	writes   *admission.Writes
	reads    openReads
	answers  answers
	remotes  map[consensus.ID]*remote
	survivor survivor
	fetching bool  // a snapshot is being fetched
	fetchAt  int64 // the earliest time at which to fetch another snapshot

	unapplied unappliedFiles
	isolation isolation

	hasWrongClock bool // A warning about clock skew was logged, and the skew still lasts.
}

// run runs turns until ctx ends, and then ends the loop.
func (l *loop) run(ctx context.Context) {
	defer l.ticks.Stop()
	l.exec.run(ctx, l.ticks.C)
	l.end()
}

// runOnce is a turn. It takes all work that waits, and does everything that follows from it.
// Clients get their answers first. Then each node gets its messages in one write.
func (l *loop) runOnce() {
	l.inbox.takeAll(&l.batch)
	// Read the clock after taking the reads: a read lease has to be valid after their arrival.
	l.now = max(l.now, l.node.now())
	for _, a := range l.batch.arrivals {
		if a.event != nil {
			a.event(l, a.link)
		} else if l.linkTo(a.link.id) == a.link {
			l.machine.Step(l.now, a.link.id, a.msgs)
		}
	}

	for _, f := range l.batch.calls {
		f(l)
	}
	l.answerCurrentReads()
	isExpensive := l.writes.Propose(l.now, l.batch.proposals)
	l.reads.begin(l.now, l.batch.reads, l.machine)
	if l.now >= l.machine.Due()-int64(tickEarly) {
		l.tick()
	}
	if isExpensive {
		l.exec.continuation = l.endTurn
		return
	}
	l.endTurn()
}

// endTurn applies what was learned, and sends all that follows from the turn.
func (l *loop) endTurn() {
	size := l.applyEntries()
	isQuick := l.exec.lowLoad.Load() || 0 < size && size <= maxQuickFeed
	l.node.lease.Store(l.machine.ReadUntil()) // Update the read lease before this turn's votes are sent.
	l.node.feed.Send(!isQuick)                // Feed the journal first, because its disk takes longest.
	l.machine.Take(&l.out)
	l.answerClients()
	l.sendMessages()
	l.exec.lowLoad.Store(l.machine.InFlight() <= lowLoadSeqns && l.reads.batches.Len() <= 1)
	l.writes.WakeWhenSaved(l.node.now)
	if l.writes.CanPropose() {
		l.exec.pending.Store(true) // Queued writes can be proposed now, so ask for another turn.
	}
}

// tick does the work that depends on time alone.
func (l *loop) tick() {
	if l.node.hasRead.Swap(false) {
		l.machine.NoteReads(l.now)
	}
	l.noteReceived()
	l.writes.Probe(l.node.wall.Time())
	l.machine.Tick(l.now)
	l.setTick(time.Duration(l.machine.Due() - l.now))
	if l.now-l.upkept >= int64(upkeepEvery) {
		l.upkept = l.now
		l.writes.Expire(l.now)
		l.node.counts.Waiting.Set(l.writes.WaitingByAuthor())
		l.keepLinks()
		l.keepTime()
		l.rouseJournals()
		l.allowRest()
		l.noteSickness()
		l.machine.NoteTreeBytes(l.st.Sizes().Bytes + int64(l.st.View().OutcomesLen()))
	}
}

// allowRest lets consensus send fewer heartbeats while only pulses are written. It does not do so while
// any session or TTL exists: leases and TTLs count only time with quorum, and a resting node notices a
// loss of quorum later.
func (l *loop) allowRest() {
	if l.applier.wrote {
		l.applier.wrote, l.wroteAt = false, l.now
	}
	v := l.st.View()
	_, sessions := v.Get(ctl.Sessions)
	_, links := v.Get(ctl.Links)
	l.machine.AllowRest(l.now-l.wroteAt > int64(restAfter) && sessions != store.Dir && links != store.Dir)
}

// applyEntries applies the entries that consensus has learned, and returns their bytes.
func (l *loop) applyEntries() (size int) {
	for {
		entries, to, ok := l.machine.Entries()
		if !ok {
			return size
		}
		for i := range entries {
			size += len(entries[i].Value)
			l.writes.NoteApplied(len(entries[i].Value))
		}
		codes, changes := l.applier.apply(entries, to)
		l.machine.Applied(l.now, codes, changes)
		if len(changes) > 0 {
			last := changes[len(changes)-1]
			l.cfg.Log.Info("members change", "members", last.Members, "rev", last.From)
			l.upkept = 0
		}
	}
}

// answerClients completes the writes and reads that consensus has finished.
func (l *loop) answerClients() {
	if len(l.out.Done) > 0 {
		// A single member answers a write in the turn that takes it, so l.now would give a latency of 0.
		now := max(l.now, l.node.now())
		l.answers.finished = time.Now()
		for i := range l.out.Done {
			if d := &l.out.Done[i]; d.Read {
				l.reads.finish(d)
			} else {
				l.writes.Finish(now, d)
			}
		}
	}
	l.answers.latency.record()
	l.answers.flushAll()
	if l.out.Snapshot != "" {
		l.wantSnapshot(l.out.Snapshot)
	}
}

// sendMessages writes to the other nodes. Messages carry what the journal has on disk now.
func (l *loop) sendMessages() {
	if l.batch.saved > 0 {
		l.saved = l.batch.saved
		l.node.savedAt.Store(l.now)
		for k := range l.allLinks {
			k.saved = l.saved
		}
	}
	for _, to := range l.out.Messages {
		if k := l.linkTo(to.To); k != nil {
			if dropped := k.send(l.now, to.Msgs); dropped > 0 {
				l.node.counts.Dropped.Add(dropped)
			}
		}
	}

	if l.batch.saved > 0 { // Some links may have had no message to carry the saved revision.
		for k := range l.allLinks {
			l.sendSaved(k)
		}
	}
}

// end stops the executor, and answers all clients that wait. The inbox refuses all further work.
func (l *loop) end() {
	l.exec.stop()
	l.node.lease.Store(0)
	l.inbox.close()
	l.inbox.takeAll(&l.batch)
	l.writes.End(l.batch.proposals)
	l.reads.end(l.batch.reads)
	l.answers.flushAll()
	for k := range l.allLinks {
		k.conn.Close()
	}
}
