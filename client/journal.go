package client

import "github.com/ha/doozer/client/internal/conn"

// ErrOtherJournal is returned by a client with Config.Journal if the node does not recover the tree
// from that journal.
var ErrOtherJournal = conn.ErrOtherJournal

// JournalWrongUpTo returns a revision if the node has found at its start that the client's journal,
// Config.Journal, has another tree than the cluster. A journal that ends at this revision or before
// it has to begin again with a snapshot. Otherwise it returns 0.
//
// Only the writer of a node's journal needs it.
func (c *Client) JournalWrongUpTo() int64 { return c.conns.Current().WrongUpTo }

// JournalDiscards returns a revision if the node has given up the tree in the client's journal,
// Config.Journal, for that of another cluster. The journal's cluster began at this revision.
// Otherwise it returns 0.
//
// Only the writer of a node's journal needs it.
func (c *Client) JournalDiscards() int64 { return c.conns.Current().Discards }

// ReportSaved tells the node that the client's journal, Config.Journal, has the tree of a cluster
// on disk up to revision rev. It does not wait for the node.
//
// Only the writer of a node's journal needs it.
func (c *Client) ReportSaved(rev int64, cluster string) { c.conns.ReportSaved(rev, cluster) }
