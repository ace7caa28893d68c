package client

import (
	"context"
	"errors"
	"regexp"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/proto"
)

// Access sets the secret of the client, and presents it to the current node and to each node that
// the client connects to later. It replaces the previous secret. If the node refuses it, the error
// matches [ErrPermission] and [ErrWrongSecret], and the previous secret stays.
func (c *Client) Access(ctx context.Context, secret string) error {
	if !c.conns.cfg.Pinned {
		// Self moves the client away from a silent node, which a login cannot do. If its error persists,
		// the login below returns that error too.
		_, _ = c.Self(ctx)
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

// presentSecret logs in on a new connection. It tries the latest secrets of the client file, if secret
// came from there. It also tries the previous secret, because some nodes know only that one during a
// rotation.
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

// login records the secret that a node has accepted. inPlaceOf is the client's configured secret, which
// differs if an older or newer secret was presented instead.
type login struct{ secret, inPlaceOf string }

// generatedSecret matches a user's secret as "doozer user" makes it.
var generatedSecret = regexp.MustCompile(`^[^/:]+:[A-Z2-7]{26,}$`)

// printableUser returns the name of the login's user for a message, or "". Any other secret with a colon may
// be one of the cluster, whose beginning must not be shown. l may be nil.
func (l *login) printableUser() string {
	if l == nil || !generatedSecret.MatchString(l.secret) {
		return ""
	}
	return l.user()
}

// presentSecret logs in with secret. After a success, knowsSecret(inPlaceOf) is true.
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
		wrong.wrongSecret, wrong.root, wrong.user = true, string(r.value), next.printableUser()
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
