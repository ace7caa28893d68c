package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/secretenv"
)

// loginPause is how long a connection reads no secret and sends no login after its node has refused a
// login. Denied requests fail at once meanwhile, so their number does not affect that of the logins.
const loginPause = time.Second

// secretSources gives a client the latest version of a secret that came from a file.
type secretSources struct {
	clientFile *followedFile     // may be nil
	secretFile *secretenv.Source // may be nil
	warn       func(msg string, args ...any)

	accepted   atomic.Pointer[string] // the latest secret from a file that a node has accepted, or nil
	isReplaced atomic.Bool            // the program has set a secret of its own, which no file may replace, even if both were equal
	isIgnored  atomic.Bool            // a warning that secretFile is unusable has been logged
}

// isSourceOf reports whether a secret of the client is from a file. s may be nil.
func (s *secretSources) isSourceOf(secret string) bool {
	return s != nil && !s.isReplaced.Load() && (s.clientFile.isSourceOf(secret) || s.secretFile.Gave(secret))
}

// secretsFor returns the secrets to try in place of the client's configured secret, newest first. It
// omits secrets of another user, because sessions, mirrors and saved copies belong to the original user.
func (s *secretSources) secretsFor(secret string) (candidates []string) {
	if !s.isSourceOf(secret) {
		return []string{secret}
	}
	working := secret
	if accepted := s.accepted.Load(); accepted != nil {
		working = *accepted
	}
	for _, candidate := range append(s.readSecrets(secret), working) {
		if candidate != "" && userOf(candidate) == userOf(secret) && !slices.Contains(candidates, candidate) {
			candidates = append(candidates, candidate)
		}
	}
	return candidates
}

// readSecrets returns what the file that gave secret has now.
func (s *secretSources) readSecrets(secret string) []string {
	if s.clientFile.isSourceOf(secret) {
		latest := s.clientFile.reload()
		return []string{latest.Secret, latest.OldSecret}
	}
	latest, err := s.secretFile.Read()
	if wasIgnored := s.isIgnored.Swap(err != nil); err != nil && !wasIgnored {
		s.warn("keeping the previous content of the secret's file", "why", err)
	}
	return []string{latest}
}

// loginRepair lets the denied requests of one connection share their attempts to log in again.
type loginRepair struct {
	turn  chan struct{} // cap 1: holds a token during an attempt, and guards the fields below begun
	begun atomic.Int64  // the number of attempts that have begun

	finished  int64     // the number of the latest attempt that ran to its end
	notBefore time.Time // the end of the loginPause
}

// takeTurn waits until no other goroutine changes the login. It returns false if ctx ends first.
func (r *loginRepair) takeTurn(ctx context.Context) bool {
	select {
	case r.turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (r *loginRepair) endTurn() { <-r.turn }

// mayHeal reports whether a new login can help a request that was denied to l. A user can be removed and
// created again, whereas a node's own secrets last as long as its connections. l may be nil.
func (c *Conn) mayHeal(l *Login) bool {
	return l != nil && (userOf(l.secret) != "" || c.secrets.isSourceOf(l.inPlaceOf))
}

// logInAgain is called after the node has denied a request. It logs in again if there is a newer secret, or
// if the node has revoked the login. It reports whether to repeat the request. sentWith is the value of
// c.login before the request was sent.
func (c *Conn) logInAgain(ctx context.Context, sentWith *Login) bool {
	if !c.mayHeal(sentWith) {
		return false
	}
	r := &c.repair
	beforeDenial := r.begun.Load()
	if !r.takeTurn(ctx) {
		return false
	}
	defer r.endTurn()
	if c.login.Load() != sentWith { // Access or another denied request has logged in since then
		return true
	}
	if r.finished > beforeDenial || time.Now().Before(r.notBefore) {
		return false
	}

	attempt := r.begun.Add(1)
	err := c.replaceLogin(ctx, sentWith)
	if err != nil && !IsAnswer(err) {
		return ctx.Err() == nil // the connection is lost, and the next one logs in
	}
	r.finished = attempt
	if err != nil {
		r.notBefore = time.Now().Add(loginPause)
	}
	return c.login.Load() != sentWith
}

// replaceLogin presents the secrets that are newer than that of old, and then that one if old is revoked. The
// error is errs.Permission if the node has refused each secret that was presented, or still allows nothing.
func (c *Conn) replaceLogin(ctx context.Context, old *Login) (err error) {
	for _, secret := range c.secrets.secretsFor(old.inPlaceOf) {
		if secret == old.secret {
			break
		}
		if err = c.presentSecret(ctx, secret, old.inPlaceOf); !errors.Is(err, errs.Permission) {
			return err
		}
	}
	refusedNewer := err
	if err = c.checkLogin(ctx); !errors.Is(err, errs.Permission) {
		old.isRevoked.Store(false)
		return cmp.Or(err, refusedNewer)
	}
	if err = c.presentSecret(ctx, old.secret, old.inPlaceOf); err != nil {
		old.isRevoked.Store(errors.Is(err, errs.Permission))
		return err
	}
	return c.checkLogin(ctx) // a node also accepts a user whose group is missing, and then allows nothing
}

// explainDenial returns the error for a request that was denied to l, and that no new login has helped. l may
// be nil.
func (l *Login) explainDenial(denial error) error {
	if l == nil || !l.isRevoked.Load() {
		return denial
	}
	refusal, _ := errs.Find(denial)
	refusal.WrongSecret = true
	return fmt.Errorf("%w: the node no longer accepts the secret", errs.New(refusal))
}

// checkLogin returns errs.Permission if the node has revoked the connection's login. A denial does not tell
// that from a rule, but every valid login may read the cluster's name.
func (c *Conn) checkLogin(ctx context.Context) error {
	r := c.roundTripOnce(ctx, LocalGet(ctl.Name))
	if IsAnswer(r.Err) && !errors.Is(r.Err, errs.Permission) {
		return nil
	}
	return r.Err
}
