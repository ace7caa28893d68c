package client

import (
	"errors"
	"fmt"

	"github.com/ha/doozer/proto"
)

// ErrOtherJournal is returned by a client with Config.Journal if the node does not recover the tree
// from that journal.
var ErrOtherJournal = errors.New("the node does not use this journal")

// selfCall returns the first request on each connection. It names the journal that the client
// writes, if there is one.
func selfCall(journal string) *call {
	cl := newCall(proto.Request_SELF)
	if journal != "" {
		cl.msg.Journal = &journal
	}
	return cl
}

// checkJournal returns an error if the client writes a journal, and the node uses another one or
// none. used is the answer of the node to SELF: the same id, "other", or nothing.
func (d *dialer) checkJournal(cn *conn, used string) error {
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

// JournalWrongUpTo returns a revision if the node has found at its start that the client's journal,
// Config.Journal, has another tree than the cluster. A journal that ends at this revision or before
// it has to begin again with a snapshot. Otherwise it returns 0.
//
// Only the writer of a node's journal needs it.
func (c *Client) JournalWrongUpTo() int64 { return c.conns.current.Load().wrongUpTo }

// JournalDiscards returns a revision if the node has given up the tree in the client's journal,
// Config.Journal, for that of another cluster. The journal's cluster began at this revision.
// Otherwise it returns 0.
//
// Only the writer of a node's journal needs it.
func (c *Client) JournalDiscards() int64 { return c.conns.current.Load().discards }

// ReportSaved tells the node that the client's journal, Config.Journal, has the tree of a cluster
// on disk up to revision rev. It does not wait for the node.
//
// Only the writer of a node's journal needs it.
func (c *Client) ReportSaved(rev int64, cluster string) {
	q := new(request)
	q.setVerb(proto.Request_SAVED)
	q.setRev(rev)
	q.msg.Value = []byte(cluster)
	c.conns.current.Load().postRequest(q, nil) // a node answers this verb only to refuse it
}
