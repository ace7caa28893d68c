package peer

import (
	"time"

	"github.com/ha/doozer/internal/api"
)

// maxGathered limits how many renewals are held back to be proposed together. More would save little,
// and delay the write that follows them.
const maxGathered = 64

// gathered holds session renewals that are delayed so that they can be proposed together. They then
// share the packets and wake-ups of consensus. Each still gets its own revision.
type gathered struct {
	proposals []api.Proposal
	from      map[api.Completer]bool // the connections that have sent the proposals
	due       time.Time              // when the first of the proposals has to be released
	timer     *time.Timer            // releases the proposals when they are due
}

// gatherLocked keeps a write from the loop for up to p.MayWait. The wait ends at a multiple of that
// time, so all nodes propose their renewals together.
func (in *inbox) gatherLocked(p *api.Proposal) {
	g := &in.gathered
	if g.timer == nil {
		g.from = make(map[api.Completer]bool)
		g.timer = time.AfterFunc(p.MayWait, in.releaseGathered)
	}
	now := time.Now()
	due := now.Truncate(p.MayWait).Add(p.MayWait)
	if len(g.proposals) == 0 || due.Before(g.due) {
		g.due = due
		g.timer.Reset(due.Sub(now))
	}

	g.proposals = append(g.proposals, *p)
	g.from[p.To] = true
	if len(g.proposals) == maxGathered {
		in.releaseLocked()
	}
}

// releaseGathered passes the gathered writes to the loop, and wakes it.
func (in *inbox) releaseGathered() {
	in.add(func(*batch) { in.releaseLocked() })
	in.exec.wakeLoop()
}

// releaseLocked moves the gathered writes to the next batch.
func (in *inbox) releaseLocked() {
	g := &in.gathered
	if len(g.proposals) == 0 {
		return
	}
	g.timer.Stop()
	in.next.proposals = append(in.next.proposals, g.proposals...)
	g.proposals = resetSlice(g.proposals)
	clear(g.from)
}
