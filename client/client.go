package client

import (
	"context"

	"github.com/ha/doozer/client/internal/conn"
)

// Special revisions. Reads return Missing and Dir; writes accept Missing and Clobber.
const (
	Missing = 0  // there is no file; a write with it only creates files
	Clobber = -1 // a write with it replaces or deletes a file of any revision
	Dir     = -2 // Stat only: there is a directory
)

// A Client is a connection to a cluster. It is safe for concurrent use. See the package
// documentation for how it behaves when nodes fail.
type Client struct {
	*shared

	durable  bool       // writes return only when they are on disk: see Durable
	saved    *SavedCopy // where mirrors keep a copy of their files, or nil: see WithCopy
	oneFile  bool       // a path without wildcards is only one file: see OneFile
	mirrorID string     // the id of new mirrors, or empty for a random one: see InPlaceOf
}

// shared is the state that a client has in common with the results of its methods Durable, OneFile,
// InPlaceOf and WithCopy.
type shared struct {
	conns   *conn.Manager
	cfg     *Config // A pointer keeps the secrets out of the output of %s for a Client.
	cleanup cleanupTimer
	copies  copyKeepers
	runs    electionRuns
}

// Dial connects to a cluster. uri is one or more node addresses ("host:port,host:port"; the default
// port is 8046), or a doozer: URI (see [ParseURI]). One reachable node is enough, because the
// client reads the addresses of the others from the cluster.
//
// The context limits Dial only. Call Close to end the client. The error matches [ErrUnreachable] if
// no node answered. A service that must start during an outage uses [Open].
func Dial(ctx context.Context, uri string) (*Client, error) {
	return Config{}.Dial(ctx, uri)
}

// Dial is like the function [Dial], with a configuration.
func (cfg Config) Dial(ctx context.Context, uri string) (*Client, error) {
	return cfg.start(ctx, uri, conn.Dial)
}

// start returns a client whose connection is made by connect.
func (cfg Config) start(
	ctx context.Context, uri string, connect func(context.Context, conn.Config) (*conn.Manager, error),
) (*Client, error) {
	cfg, u, err := cfg.resolve(uri)
	if err != nil {
		return nil, err
	}
	ns, err := cfg.newNameService(u)
	if err != nil {
		return nil, err
	}

	s := &shared{cfg: &cfg}
	s.copies.addrs = cfg.addrsOfCopy(u)
	s.conns, err = connect(ctx, conn.Config{
		Addrs: u.Addrs, AddrsAreFromFile: cfg.ClientFile != nil && uri == cfg.ClientFile.First.Addr(), NameService: ns,
		Program: cfg.programLabel(), Unlisted: cfg.Unlisted,
		Secret: cfg.Secret, OldSecret: cfg.OldSecret, TLS: cfg.TLS, ClientFile: cfg.ClientFile,
		SecretFile: cfg.SecretFile,
		Keepalive:  cfg.Keepalive, MaxBackoff: cfg.MaxBackoff, GiveUp: cfg.GiveUp,
		Pinned: cfg.Pinned, Patient: cfg.Patient, OneCluster: cfg.OneCluster, Journal: cfg.Journal,
		Admit: cfg.Admit, DialContext: cfg.DialContext,
		Log: cfg.Log, Warn: cfg.mistakes.warn, SecretRefused: s.copies.noteRefusedLogin,
	})
	if err != nil {
		return nil, err
	}
	return &Client{shared: s}, nil
}

// Durable returns a client whose writes are durable: Set, Del, Commit and SetEphemeral return when
// a majority of the members' journals has the write on disk. It then survives even if all nodes
// lose power. Nop returns when all earlier writes are durable, including those of other clients. It
// does not wait for the status files that the nodes keep, such as those below /ctl/recovery.
//
//	rev, err := c.Durable().Set(ctx, path, rev, value)
//
// The new client shares the connection of c. Close of either closes both.
//
// If the members have no journals, the error is [ErrNoJournals], and nothing was written. If too
// few journals work, the error is [ErrNotDurable] after about 10 s. Then the write was applied at
// the returned revision, and readers see it. It becomes durable when the journals work again, and
// is lost if a majority of the members ends before that. To wait for it, repeat Nop until it
// succeeds, and then look for the write: Nop also succeeds after an outage that has lost it.
// [Client.Settle] does both for a compare-and-set.
func (c *Client) Durable() *Client {
	durable := *c
	durable.durable = true
	return &durable
}

// Close closes the connection. Calls and watches that are still open return [ErrClosed], and so do all
// later ones. The client's mirrors end. The result is always nil.
//
// Close first stops the calls of [Election.Run], and waits up to 4 s until they have resigned. If a leader's
// function takes longer, Close returns, and the client stays open until that leader has resigned.
func (c *Client) Close() error {
	c.closeAfterRuns()
	return nil
}

// Addr returns the IP address and port of the node that the client is connected to, or was
// connected to last. It is "" until a client from [Open] has connected.
func (c *Client) Addr() string { return c.conns.RemoteAddr() }

// Access sets the secret of the client, and presents it to the current node and to each node that
// the client connects to later. It replaces the previous secret. If the node refuses it, the error
// matches [ErrPermission] and [ErrWrongSecret], and the previous secret stays.
func (c *Client) Access(ctx context.Context, secret string) error { return c.conns.Access(ctx, secret) }
