package conn

import (
	"fmt"

	"github.com/ha/doozer/proto"
)

// selfCall returns the first request on each connection. It asks for the node's API level, and names the
// journal that the client writes, if there is one.
func selfCall(journal string) *Call {
	cl := NewCall(proto.Request_SELF)
	cl.Msg.Full = &isTrue
	if journal != "" {
		cl.Msg.Journal = &journal
	}
	return cl
}

// checkJournal returns an error if the client writes a journal, and the node uses another one or
// none. used is the answer of the node to SELF: the same id, "other", or nothing.
func (d *dialer) checkJournal(cn *Conn, used string) error {
	own := d.cfg.Journal
	if own == "" || own == used {
		return nil
	}
	why := "it uses another one, not " + own + "; doozerd -data-dir must name the same directory"
	if used == "" {
		why = "it uses none; start it with doozerd -data-dir and the directory of journal " + own
	}
	return notAdmittedError{fmt.Errorf("%s: %w: %s", cn.addr, ErrOtherJournal, why)}
}

// ReportSaved tells the current node that the journal has the tree of a cluster on disk up to revision rev.
// It does not wait for the node.
func (cm *Manager) ReportSaved(rev int64, cluster string) {
	q := new(Request)
	q.SetVerb(proto.Request_SAVED)
	q.SetRev(rev)
	q.Msg.Value = []byte(cluster)
	cm.current.Load().postRequest(q, nil) // a node answers this verb only to refuse it
}
