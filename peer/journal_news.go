package peer

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/wire"
	"github.com/ha/doozer/proto"
)

// Each node tells the others what the journal next to it has on disk. Durable writes wait until a
// majority of the journals has them, and so do reads and watches of what they have changed. While
// clients of a node wait, it receives these reports at once. Other nodes receive them with the next
// message, at the latest the next heartbeat, because further frames would take CPU time from the write.
// Between regions, the round-trip times decide which nodes get prompt reports: see Machine.WaitsForNews.
const (
	awaitsFor   = time.Second   // how long a node gets prompt reports of saved revisions after a request
	awaitsEvery = awaitsFor / 2 // how often a node repeats that request while clients wait
)

// requestSavedReports asks the other nodes to report their journals' saved revisions without delay, for
// the duration awaitsFor. Meanwhile no node holds pulses back from its journal. A call within
// awaitsEvery of the last request does nothing.
func (n *node) requestSavedReports() {
	now, last := n.now(), n.requestedAt.Load()
	if last > 0 && now-last < int64(awaitsEvery) || !n.requestedAt.CompareAndSwap(last, now) {
		return
	}
	n.feed.Rouse(awaitsFor)
	n.inbox.call(func(l *loop) {
		for k := range l.allLinks {
			k.sendNews(l.now, wire.News{Awaits: true})
		}
	})
}

// noteReportRequest handles the other node's request for prompt reports of saved revisions. Followers
// have no links to each other, so a member passes a follower's request on. No other request is passed
// on, or the nodes would keep each other awake.
func (l *loop) noteReportRequest(k *link) {
	k.awaits = l.now + int64(awaitsFor)
	l.feed.Rouse(awaitsFor)
	l.sendSaved(k)
	if members := registry.Members(l.st.View()); slices.Contains(members, l.me.ID) && !slices.Contains(members, k.id) {
		l.durable.NoteSeen()
	}
}

// rouseJournals makes the journals save the pulses now, and not at their next idle sync, if a client may
// have seen the revision of a pulse.
func (l *loop) rouseJournals() {
	if l.durable.TakeSeen() {
		l.requestSavedReports()
	}
}

// sendSaved sends the journal's saved revision to the other node at once if that node may be waiting for
// it.
func (l *loop) sendSaved(k *link) {
	if l.machine.WaitsForNews(k.id, l.now < k.awaits) {
		k.sendNews(l.now, k.takeNews())
	}
}

// takeNews returns the news that the other node does not have yet.
func (k *link) takeNews() wire.News {
	news := wire.News{Saved: k.saved}
	k.saved = 0
	return news
}

// sendNews sends news in a frame of their own. It does nothing if news is empty, or the link's queue is
// full.
func (k *link) sendNews(now int64, news wire.News) {
	if news == (wire.News{}) || k.conn.Pending() > maxQueued {
		return
	}
	k.lastSent = now
	k.frame.AddNews(news)
	_ = k.conn.Queue(&k.frame) // on an error the link has ended, and its reader reports it
	k.frame = wire.Frame{}
	k.conn.Flush()
}

// followSyncs tells the failure detector how long the journal's new syncs took, until ctx ends. It
// runs outside the loop, because Config.OwnJournal may wait for a disk. The count begins again with
// each start of the journal's program, and is 0 while its status cannot be read.
func (n *node) followSyncs(ctx context.Context) {
	var known proto.SyncTimes
	for pause := time.Second; n.cfg.OwnJournal != nil && wait.Tick(ctx, pause); {
		// The journal's status changes once a second. Poll it faster only while there are writes.
		pause = time.Second
		if n.now()-n.savedAt.Load() < int64(2*time.Second) {
			pause = upkeepEvery
		}
		journal := n.cfg.OwnJournal()
		if journal == nil {
			continue
		}

		count := int64(journal.Syncs.N()) - int64(known.N())
		took := int64((journal.Syncs.Seconds - known.Seconds) * float64(time.Second))
		if known.N() > 0 && count > 0 {
			n.inbox.call(func(l *loop) { l.machine.NoteSyncs(count, took) })
		}
		known = journal.Syncs
	}
}
