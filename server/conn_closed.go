package server

import "github.com/ha/doozer/proto"

// A node can have a tree that it must not show to clients yet: see Config.Closed. Its server then refuses every verb but
// SELF and ACCESS, with which clients begin, so that they use another node or try again. PEER never gets here. The tool
// that writes the node's journal is served, because the node waits for that journal.

// checkOpen returns an error if the server is closed and the current request is no exception. Once a request was served,
// the connection does not ask again: a node that has opened stays open.
func (c *conn) checkOpen() error {
	if c.open {
		return nil
	}
	why := c.cfg.Closed()
	if why == "" {
		c.open = true
		return nil
	}
	if v := c.call.Verb; v == proto.Request_SELF || v == proto.Request_ACCESS {
		return nil
	}
	return tryAgain(why)
}

// otherJournal stands for the id of the node's journal if the caller does not know that.
const otherJournal = "other"

// nameJournal compares the id of the node's journal with that of a caller that has sent one. If the two are the same, the caller
// writes that journal, and is served even while the server is closed.
func (c *conn) nameJournal() string {
	switch {
	case !c.call.All(proto.HasJournal), c.cfg.Journal == "":
		return ""
	case string(c.call.Journal) != c.cfg.Journal:
		return otherJournal
	}
	c.open = true
	c.savesTree.Store(true)
	return c.cfg.Journal
}
