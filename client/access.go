package client

import (
	"context"
	"errors"

	"github.com/ha/doozer/proto"
)

// Access sets the secret of the client, and presents it to the current node and to each node that
// the client connects to later. It replaces the previous secret. If the node refuses it, the error
// matches [ErrPermission] and [ErrWrongSecret], and the previous secret stays.
func (c *Client) Access(ctx context.Context, secret string) error {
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
func (d *dialer) presentSecret(ctx context.Context, cn *conn, secret string) error {
	err := cn.presentSecret(ctx, secret, secret)
	if errors.Is(err, ErrPermission) && d.cfg.OldSecret != "" && secret == d.cfg.Secret &&
		cn.presentSecret(ctx, d.cfg.OldSecret, secret) == nil {
		return nil
	}
	return err
}

// presentSecret has the node let this connection in. Afterwards the connection counts as one that
// knows the secret inPlaceOf.
func (c *conn) presentSecret(ctx context.Context, secret, inPlaceOf string) error {
	cl := newCall(proto.Request_ACCESS)
	cl.msg.Value = []byte(secret)
	r := c.roundTrip(ctx, cl)
	refused, ok := r.err.(*Error)
	if ok && refused.Is(ErrPermission) {
		wrong := *refused
		wrong.wrongSecret, wrong.root = true, string(r.value)
		return &wrong
	}
	if r.err != nil {
		return r.err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.secret = inPlaceOf
	return nil
}

// knowsSecret reports whether the node has accepted the secret, or none is needed.
func (c *conn) knowsSecret(secret string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return secret == "" || secret == c.secret
}
