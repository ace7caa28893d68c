package rights

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/proto"
)

// secretUse records when clients of this node have used a secret, so that an administrator does not
// remove a secret on which programs rely.
type secretUse struct {
	known       time.Time    // when the node learned of the secret
	first, last atomic.Int64 // the first and the latest use, as values of now; 0: never
	open        atomic.Int64 // the number of logins that are held: see Login.Hold
}

// Hold counts the login as an open use of its secret, until Release. A client can rely on a secret without
// sending requests, as a watch does.
func (l *Login) Hold() { l.addOpen(1) }

// Release ends the use that Hold has begun.
func (l *Login) Release() { l.addOpen(-1) }

func (l *Login) addOpen(n int64) {
	if l != nil && l.use != nil {
		l.use.open.Add(n)
	}
}

// now returns a positive time in milliseconds.
func (s *secretUse) now() int64 { return time.Since(s.known).Milliseconds() + 1 }

// record notes a use. It writes once a millisecond at most, since all clients of a user share s.
func (s *secretUse) record() {
	if now := s.now(); s.last.Load() < now {
		s.first.CompareAndSwap(0, now)
		s.last.Store(now)
	}
}

// trackSecrets gives each secret of a user its record. old is the previous version of the user, or nil.
func (u *User) trackSecrets(old *User) {
	for i, s := range u.Secrets {
		if old != nil && slices.Contains(old.Secrets, s) {
			u.uses[i] = old.uses[slices.Index(old.Secrets, s)]
		} else {
			u.uses[i] = &secretUse{known: time.Now()}
		}
	}
}

// SecretUses returns the secrets that clients have used, for the users that have a secret to spare. The
// result is never nil.
func (t *Users) SecretUses() []proto.SecretUse {
	t.mu.RLock()
	defer t.mu.RUnlock()
	all := []proto.SecretUse{}
	for _, u := range t.byName {
		for i, s := range u.Secrets {
			if use := u.uses[i]; len(u.Secrets) > 1 && use.last.Load() > 0 {
				first, last, now := use.first.Load(), use.last.Load(), use.now()
				all = append(all, proto.SecretUse{
					User: u.Name, ID: s.ID, FirstMS: now - first, LastMS: now - last, Open: use.open.Load(),
				})
			}
		}
	}
	return all
}
