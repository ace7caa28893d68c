package conn

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/proto"
)

// Access presents a secret to the current node, and keeps it for later connections if the node accepts it.
func (cm *Manager) Access(ctx context.Context, secret string) error {
	if !cm.cfg.Pinned {
		// A SELF moves the client away from a silent node, which a login cannot do. If its error persists,
		// the login below returns that error too.
		_, _ = cm.Do(ctx, cm.PooledCall(proto.Request_SELF))
	}
	cn := cm.current.Load()
	for {
		isCurrent, err := cm.changeLogin(ctx, cn, secret)
		switch {
		case isCurrent:
			cm.dialer.askAgainAboutCluster(ctx, cn)
			return nil
		case err != nil && !errors.Is(err, ErrLost):
			return CallError(proto.Request_ACCESS, "", err)
		}
		next, err := cm.nextConn(ctx, cn, true)
		if errors.Is(err, errs.Permission) && cm.retryWithSecret(secret) {
			next, err = cm.nextConn(ctx, cn, true)
		}
		if err != nil {
			return CallError(proto.Request_ACCESS, "", err)
		}
		cn = next
	}
}

// changeLogin presents the secret of a call of Access, and keeps it if the node accepts it. It reports whether
// it has, and cn is still the current connection. It takes turns with logInAgain, which would otherwise restore the
// previous login afterwards.
func (cm *Manager) changeLogin(ctx context.Context, cn *Conn, secret string) (isCurrent bool, _ error) {
	if !cn.repair.takeTurn(ctx) {
		return false, ctx.Err()
	}
	defer cn.repair.endTurn()
	err := cn.presentSecret(ctx, secret, secret)
	return err == nil && cm.rememberSecret(cn, secret), err
}

// presentSecret logs in on a new connection. It tries the latest secrets of a file, if secret
// came from there. It also tries the previous secret, because some nodes know only that one during a
// rotation.
func (d *dialer) presentSecret(ctx context.Context, cn *Conn, secret string) (err error) {
	candidates := d.secrets.secretsFor(secret)
	if d.cfg.OldSecret != "" && secret == d.cfg.Secret {
		candidates = append(candidates, d.cfg.OldSecret)
	}
	for _, candidate := range clientfile.Without(candidates, nil) {
		if err = cn.presentSecret(ctx, candidate, secret); !errors.Is(err, errs.Permission) {
			break
		}
	}
	return err
}

// replaceSecret sets the secret of a call of Access for all later logins.
func (d *dialer) replaceSecret(secret string) {
	d.secrets.isReplaced.Store(true)
	d.secret.Store(&secret)
}

// Login records the secret that a node has accepted. inPlaceOf is the client's configured secret, which
// differs if an older or newer secret was presented instead.
type Login struct {
	secret, inPlaceOf string
	isGenerated       bool        // see isGeneratedSecret
	isRevoked         atomic.Bool // the node has refused secret at the latest attempt to log in again
}

// LatestLogin returns the latest login that the node has accepted, or nil. Each login has its own pointer.
func (c *Conn) LatestLogin() *Login { return c.login.Load() }

// isGeneratedSecret reports whether a secret is a user's, as "doozer user" makes it: a name, a colon, and at
// least 26 characters of base32.
func isGeneratedSecret(secret string) bool {
	name, random, _ := strings.Cut(secret, ":")
	return name != "" && !strings.Contains(name, "/") &&
		len(random) >= 26 && strings.Trim(random, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// printableUser returns the name of the login's user for a message, or "". Any other secret with a colon may
// be one of the cluster, whose beginning must not be shown. l may be nil.
func (l *Login) printableUser() string {
	if l == nil || !l.isGenerated {
		return ""
	}
	return l.user()
}

// presentSecret logs in with secret. After a success, knowsSecret(inPlaceOf) is true.
func (c *Conn) presentSecret(ctx context.Context, secret, inPlaceOf string) error {
	cl := NewCall(proto.Request_ACCESS)
	cl.Msg.Value = []byte(secret)
	next := &Login{secret: secret, inPlaceOf: inPlaceOf, isGenerated: isGeneratedSecret(secret)}
	changesUser := next.user() != c.login.Load().user()
	if changesUser {
		c.countUserChange(1)
	}
	r := c.roundTripOnce(ctx, cl)
	if changesUser && (r.Err == nil || IsAnswer(r.Err) || !r.sent) {
		defer c.countUserChange(-1)
	}

	if errors.Is(r.Err, errs.Permission) && !errors.Is(r.Err, ErrLost) {
		wrong, _ := errs.Find(r.Err)
		wrong.WrongSecret, wrong.Root, wrong.User = true, string(r.Value), next.printableUser()
		return errs.New(wrong)
	}
	if r.Err != nil {
		return r.Err
	}

	c.login.Store(next)
	if c.secrets.isSourceOf(inPlaceOf) {
		c.secrets.accepted.Store(&secret)
	}
	return nil
}

// knowsSecret reports whether the node has accepted the secret, or none is needed.
func (c *Conn) knowsSecret(secret string) bool {
	l := c.login.Load()
	return secret == "" || l != nil && secret == l.inPlaceOf
}

// minUserSecret is the length of the shortest secret that a user can have.
const minUserSecret = 20

// userOf returns the SHA-256 of the name in the secret of a user, or "". The client cannot tell
// that name from the beginning of a secret of the cluster that has a colon, so it saves no name as
// text. Even if the beginning is guessed from its hash, minUserSecret bytes stay unknown.
func userOf(secret string) string {
	if name, rest, _ := strings.Cut(secret, ":"); len(rest) >= minUserSecret {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(name)))
	}
	return ""
}

// UserHash returns userOf for the client's present secret.
func (cm *Manager) UserHash() string { return userOf(*cm.dialer.secret.Load()) }
