package server

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
)

// A new connection is pending. Its first request makes it a client; if reads need a secret, that
// takes the right secret. It may also turn out to be another node. api.Limits decides which
// connections the node accepts, and which of them it closes when there are too many.

// Evict implements api.Pending.
func (c *conn) Evict() {
	c.cfg.Counts.Ended.Crowded.Add(1)
	c.close()
}

func (s *Server) removePending(c *conn) { s.limits.RemovePending(api.TCP, c) }

// admit makes a pending connection a client. The error is api.ErrFull, with the reason for the log.
func (s *Server) admit(c *conn, who *rights.Login) error {
	local, remote := hostAddr(c.pc.LocalAddr()), hostAddr(c.pc.RemoteAddr())
	standing := api.Ordinary
	switch {
	case remote.IsLoopback() || remote == local:
		standing = api.Local
	case s.limits.Usage().Clients >= s.limits.Most().Clients && s.hasNodeAt(remote):
		standing = api.AtPeer
	case c.presentsClusterSecret():
		standing = api.HasSecret
	}

	c.chargeTo(who)
	if err := s.limits.ReserveClient(&c.memory, api.ConnBytes, standing); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.limits.AdmitClient(c, remote, standing)
	c.admitted = err == nil
	if c.admitted {
		s.limits.Balancer.Add(&c.scratch.balanced)
	}
	return err
}

// hasNodeAt reports whether a node advertises an IP address. It looks up no host name.
func (s *Server) hasNodeAt(host netip.Addr) bool {
	v := s.cfg.Store.View()
	ids, err := v.Entries(ctl.Nodes, 0)
	if err != nil { // the tree lists no node
		return false
	}
	for id := range ids {
		text, _ := v.Get(ctl.NodeFile(id, ctl.Addr))
		if addr, err := netip.ParseAddrPort(string(text)); err == nil && addr.Addr() == host {
			return true
		}
	}
	return false
}

// presentsClusterSecret reports whether the current request has the read-write secret.
func (c *conn) presentsClusterSecret() bool {
	if c.call.Verb != proto.Request_ACCESS || len(c.call.Value) == 0 {
		return false
	}
	level, _ := c.cfg.Secrets.Grant(c.call.Value)
	return level == access.Write
}

// removeClientLocked stops counting a connection that has ended against the limits.
func (s *Server) removeClientLocked(c *conn) {
	s.removePending(c)
	s.limits.Ledger.Close(&c.memory)
	if c.admitted {
		s.limits.ReleaseClient(hostAddr(c.pc.RemoteAddr()))
		s.limits.Balancer.Remove(&c.scratch.balanced)
	}
}

// hostAddr returns the IP address in addr, or the zero Addr if there is none.
func hostAddr(addr net.Addr) netip.Addr {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// identify looks at a request of a pending connection before it is served. The request may show
// that the connection is a node's, or make it a client. After an error the connection ends. If the
// error is api.ErrFull, the client has received it.
func (c *conn) identify(frame []byte) error {
	first := c.first
	c.first = false
	if first && c.call.Verb == proto.Request_PEER && c.cfg.Peer != nil {
		c.hello = new(proto.Request)
		if err := c.hello.UnmarshalVT(frame); err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		return errPeer
	}
	if first {
		c.cfg.Counts.TCP.Add(&c.meter, c.pc.RemoteAddr().String())
	}

	level, client := c.level, c.who
	if c.call.Verb == proto.Request_ACCESS {
		who, ok := c.cfg.Secrets.Identify(c.cfg.Node.Users(), c.call.Value)
		level = max(level, access.LevelOf(who.User()))
		if ok {
			client = who
		}
	}
	if level < access.Read {
		return nil
	}

	if err := c.srv.admit(c, client); err != nil {
		if i, ok := c.begin(); ok {
			c.finish(i, failed(err))
		}
		return err
	}
	c.pending = false
	return nil
}

// A node can have a tree that it must not show to clients yet: see Config.Closed. Its server then
// refuses every verb but SELF and ACCESS, with which clients begin, so that they use another node
// or try again. Other nodes are not refused, since identify takes their PEER request first. The tool
// that writes the node's journal is served, because the node waits for that journal.

// checkOpen returns an error if the server is closed and the current request is no exception. Once the
// connection has found the server open, it does not ask again: a node that has opened stays open.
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
	return api.WithReason(proto.ReasonRecovering, api.TryAgain(why))
}

// otherJournal is sent instead of the id of the node's journal to a client that has sent a different id.
const otherJournal = "other"

// nameJournal returns the journal id for the response to SELF, or "" if the client or the node has none.
// A client that has sent the id of the node's journal is marked as that journal's writer, and is served
// even while the server is closed.
func (c *conn) nameJournal() string {
	switch {
	case !c.call.All(proto.HasJournal), c.cfg.Journal == "":
		return ""
	case string(c.call.Journal) != c.cfg.Journal:
		return otherJournal
	}
	c.open = true
	c.savesTree.Store(true)
	if !c.pending {
		c.chargeTo(c.who)
	}
	return c.cfg.Journal
}
