package access

import (
	"bytes"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// Identify returns the login of a client that presents a secret. That can be a secret of the cluster, a
// user's "name:secret", or a Voucher. The cluster's secrets come first, and the empty one stands for all
// clients that present none. If the secret is wrong, ok is false.
//
// A trailing newline is ignored. Nodes strip it from their own secrets, but programs such as Prometheus
// present the same file or Kubernetes Secret unchanged.
func (s *Secrets) Identify(users *rights.Users, secret []byte) (who *rights.Login, ok bool) {
	if len(secret) == 0 {
		who = s.Anybody(users)
		return who, who.User() != rights.Nobody()
	}
	if level, ok := s.Grant(secret); ok {
		return loginAt(level), true
	}
	if name, plain, ok := bytes.Cut(secret, []byte(":")); ok {
		if who, ok = users.Login(string(name), plain); !ok && s.isVoucher(name, plain) {
			who, ok = users.LoginByName(string(name))
		}
		if ok {
			return who, true
		}
	}
	line := bytes.TrimRight(secret, "\r\n")
	if len(line) > 0 && len(line) < len(secret) {
		return s.Identify(users, line)
	}
	return rights.AsNobody(), false
}

// Anybody returns the login of a client that presents no secret.
func (s *Secrets) Anybody(users *rights.Users) *rights.Login {
	if s.UsersCloseReads() {
		return users.Anonymous()
	}
	return loginAt(s.Everybody())
}

// loginAt returns the login for a secret of the cluster that grants level. A nil login has full access.
func loginAt(level Level) *rights.Login {
	switch level {
	case Write:
		return nil
	case Read:
		return rights.AsReader()
	}
	return rights.AsNobody()
}

// LevelOf returns the lowest level that allows all verbs a user can use for some file.
func LevelOf(u *rights.User) Level {
	switch {
	case u == rights.Nobody():
		return Nothing
	case u.Writes():
		return Write
	}
	return Read
}

// Allows reports whether a client at this level may use a verb. An unknown verb needs Write.
func (l Level) Allows(verb proto.Request_Verb) bool {
	return l >= Level(verbs.Protocol().Info(verb).Access)
}
