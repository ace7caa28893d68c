package client

import (
	"context"
	"errors"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/proto"
)

// Access sets the secret of the client, and presents it to the current node and to each node that
// the client connects to later. It replaces the previous secret. If the node refuses it, the error
// matches [ErrPermission] and [ErrWrongSecret], and the previous secret stays.
func (c *Client) Access(ctx context.Context, secret string) error {
	if !c.conns.cfg.Pinned {
		_, _ = c.Self(ctx) // it leaves a silent node, which a login cannot; any lasting error returns below
	}
	cn := c.conns.current.Load()
	for {
		err := cn.presentSecret(ctx, secret, secret)
		switch {
		case err == nil && c.conns.rememberSecret(cn, secret):
			c.conns.dialer.askAgainAboutCluster(ctx, cn)
			return nil
		case err != nil && !errors.Is(err, ErrLost):
			return callError(proto.Request_ACCESS, "", err)
		}
		next, err := c.conns.nextConn(ctx, cn, proto.Request_ACCESS)
		if errors.Is(err, ErrPermission) && c.conns.retryWithSecret(secret) {
			next, err = c.conns.nextConn(ctx, cn, proto.Request_ACCESS)
		}
		if err != nil {
			return callError(proto.Request_ACCESS, "", err)
		}
		cn = next
	}
}

// presentSecret has a node let a new connection in. While the secret of the configuration is
// replaced, some nodes know only the one before it.
func (d *dialer) presentSecret(ctx context.Context, cn *conn, secret string) (err error) {
	candidates := d.file.secretsFor(secret)
	if d.cfg.OldSecret != "" && secret == d.cfg.Secret {
		candidates = append(candidates, d.cfg.OldSecret)
	}
	for _, candidate := range clientfile.Without(candidates, nil) {
		if err = cn.presentSecret(ctx, candidate, secret); !errors.Is(err, ErrPermission) {
			break
		}
	}
	return err
}

// login is a secret that a node has accepted, and the secret of the client that it stands for.
type login struct{ secret, inPlaceOf string }

// presentSecret has the node let this connection in. Afterwards the connection counts as one that
// knows the secret inPlaceOf.
func (c *conn) presentSecret(ctx context.Context, secret, inPlaceOf string) error {
	cl := newCall(proto.Request_ACCESS)
	cl.msg.Value = []byte(secret)
	next := &login{secret, inPlaceOf}
	changesUser := next.user() != c.login.Load().user()
	if changesUser {
		c.countUserChange(1)
	}
	r := c.roundTripOnce(ctx, cl)
	if changesUser && (r.err == nil || isAnswer(r.err) || !r.sent) {
		defer c.countUserChange(-1)
	}

	refused, ok := r.err.(*Error)
	if ok && refused.Is(ErrPermission) {
		wrong := *refused
		wrong.wrongSecret, wrong.root = true, string(r.value)
		return &wrong
	}
	if r.err != nil {
		return r.err
	}

	c.login.Store(next)
	if c.file.isSourceOf(inPlaceOf) {
		c.file.accepted.Store(&secret)
	}
	return nil
}

// knowsSecret reports whether the node has accepted the secret, or none is needed.
func (c *conn) knowsSecret(secret string) bool {
	l := c.login.Load()
	return secret == "" || l != nil && secret == l.inPlaceOf
}
