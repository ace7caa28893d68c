package conn

import (
	"context"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/proto"
)

// AskRenewal sends one of the requests of a session's renewal on cn. The transaction that renews the
// session stays open there, also when the client moves. If hedges is set, a late request also goes to another node.
func (cm *Manager) AskRenewal(ctx context.Context, cn *Conn, cl *Call, hedges bool) Reply {
	if err := cl.checkCluster(cn.Cluster, cn.Cluster); err != nil {
		return Reply{Err: err}
	}
	cl.stays = cl.Verb == proto.Request_TXN
	cn.queueDueProgress()
	cl.hedges = hedges
	r, _ := cm.askNode(ctx, cn, cl.askForStamp())
	if r.Err != nil {
		cn.frames.Flush() // the progress query may still be queued if the request was not sent
	} else if cl.stays {
		cn.renewed.Store(true)
		cn.NoteQuorum()
	}
	return r
}

// AddLateSession counts a session that wants another node because its renewal is late.
func (cm *Manager) AddLateSession() { cm.lateSessions.Add(1) }

// RemoveLateSession undoes AddLateSession. The search for another node ends with the last late session.
func (cm *Manager) RemoveLateSession() {
	if cm.lateSessions.Add(-1) == 0 {
		cm.PostEvent(cm.current.Load(), reconnect.RenewalDone{})
	}
}
