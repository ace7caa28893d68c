package main

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

const (
	// maxUsers limits the users that have a connection to the cluster. A further user replaces an idle
	// user.
	maxUsers = 100
	// maxTokens limits the tokens whose last use is tracked. Further tokens expire even if they are in
	// use.
	maxTokens = 10_000
	// tokenLife is how long a token stays valid after its last use, as in etcd. A user's idle connection
	// is kept equally long.
	tokenLife   = 5 * time.Minute
	loginWithin = 10 * time.Second // the timeout for connecting a user to the cluster
)

// logins is the table of users that are logged in through this gateway. Each user has a separate
// connection to the cluster, so the cluster enforces the user's permissions, and records the user as the
// author of changes.
type logins struct {
	keys tokenKeys
	open func(ctx context.Context, credential string) (*userConn, error)

	mu           sync.Mutex
	byCredential map[string]*login
	tokens       map[string]*tokenUse
}

// login is a user with its connection.
type login struct {
	credential string
	conn       func() (*userConn, error) // returns the user's connection; the first call dials it
	calls      int                       // the calls in progress; logins.mu protects calls and used
	used       time.Time
}

// tokenUse is a token that was used lately.
type tokenUse struct {
	credential string
	used       time.Time
}

// newLogins returns an empty table of logins. The users' idle connections are closed when ctx ends.
func newLogins(ctx context.Context, keys tokenKeys, open func(context.Context, string) (*userConn, error)) *logins {
	l := &logins{keys: keys, open: open, byCredential: make(map[string]*login), tokens: make(map[string]*tokenUse)}
	go l.expire(ctx)
	return l
}

// expire periodically drops the tokens and connections that were unused for tokenLife. When ctx ends, it
// drops all tokens and idle connections.
func (l *logins) expire(ctx context.Context) {
	for wait.Sleep(ctx, tokenLife/5) {
		l.endUnused(time.Now().Add(-tokenLife))
	}
	l.endUnused(time.Now().Add(time.Hour))
}

// endUnused drops the tokens, and closes the idle connections, that were last used before the given
// time.
func (l *logins) endUnused(before time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.tokens, func(_ string, t *tokenUse) bool { return t.used.Before(before) })
	for _, u := range l.byCredential {
		if u.calls == 0 && u.used.Before(before) {
			l.remove(u)
		}
	}
}

// count returns the number of users with a connection.
func (l *logins) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.byCredential)
}

// remove ends a login. l.mu must be locked.
func (l *logins) remove(u *login) {
	if l.byCredential[u.credential] != u {
		return
	}
	delete(l.byCredential, u.credential)
	go func() {
		if conn, err := u.conn(); err == nil {
			conn.close()
		}
	}()
}

// authenticate returns a token for a user, if the cluster accepts its name and secret.
func (l *logins) authenticate(ctx context.Context, credential string) (token string, err error) {
	u, conn, err := l.begin(credential)
	if err != nil {
		return "", err
	}
	defer l.end(u)
	if err := l.verify(ctx, u, conn); err != nil {
		return "", err
	}
	return l.keys.newToken(credential, time.Now().Add(tokenLife)), nil
}

// verify asks the cluster whether it still accepts a user, whose connection may be older than a change
// of the secret. If the cluster refuses, verify ends the login, and returns ErrGRPCAuthFailed.
func (l *logins) verify(ctx context.Context, u *login, conn *userConn) error {
	err := conn.verify(ctx)
	if !errors.Is(err, client.ErrPermission) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remove(u)
	return rpctypes.ErrGRPCAuthFailed
}

// use returns the services of the user to whom token was issued. The caller must pass the result of its
// gRPC call to done, which returns the error for the client.
func (l *logins) use(ctx context.Context, token string) (s *services, done func(error) error, err error) {
	credential, ok := l.credentialOf(token, time.Now())
	if !ok {
		return nil, nil, rpctypes.ErrGRPCInvalidAuthToken
	}
	return l.useCredential(ctx, credential, rpctypes.ErrGRPCInvalidAuthToken)
}

// useForRenewal returns the services of the token's user for a lease renewal. Unlike logins.use, it also
// accepts an expired token. Using a token extends it only at one gateway, so after a failover it has
// often expired. Patroni 3.0 does not log in again for a renewal, and would demote its primary. The
// cluster still checks the secret in the token.
func (l *logins) useForRenewal(ctx context.Context, token string) (s *services, done func(error) error, err error) {
	credential, ok := l.credentialOf(token, time.Now())
	if !ok {
		credential, ok = l.keys.open(token, time.Time{}) // ignore the token's expiry, for this call only
	}
	if !ok {
		return nil, nil, rpctypes.ErrGRPCInvalidAuthToken
	}
	return l.useCredential(ctx, credential, rpctypes.ErrGRPCInvalidAuthToken)
}

// useCredential returns the services of a user, with the same results as logins.use. credential is the
// user's name with its secret, or the gateway's proof that it has verified the user's certificate. If
// the cluster rejects the credential, the error passed as refusal is returned.
func (l *logins) useCredential(ctx context.Context, credential string, refusal error) (*services, func(error) error, error) {
	u, conn, err := l.begin(credential)
	if errors.Is(err, rpctypes.ErrGRPCAuthFailed) {
		err = refusal
	}
	if err != nil {
		return nil, nil, err
	}
	return conn.services, func(err error) error {
		defer l.end(u)
		if status.Code(err) == codes.PermissionDenied && errors.Is(l.verify(ctx, u, conn), rpctypes.ErrGRPCAuthFailed) {
			return refusal
		}
		return err
	}, nil
}

// credentialOf returns the name and secret in a valid token, and notes its use.
func (l *logins) credentialOf(token string, now time.Time) (credential string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.tokens[token]; t != nil && now.Sub(t.used) < tokenLife {
		t.used = now
		return t.credential, true
	}
	if credential, ok = l.keys.open(token, now); ok && len(l.tokens) < maxTokens {
		l.tokens[token] = &tokenUse{credential, now}
	}
	return credential, ok
}

// begin returns the login and connection for a credential, and connects if necessary. After a success,
// the caller must call end when its gRPC call is finished.
func (l *logins) begin(credential string) (*login, *userConn, error) {
	l.mu.Lock()
	u := l.byCredential[credential]
	if u == nil {
		if !l.makeRoom() {
			l.mu.Unlock()
			return nil, nil, status.Errorf(codes.ResourceExhausted,
				"this gateway has reached its limit of %d active users: try again later, or use another gateway", maxUsers)
		}
		u = &login{credential: credential, conn: sync.OnceValues(func() (*userConn, error) {
			ctx, cancel := context.WithTimeout(context.Background(), loginWithin)
			defer cancel()
			return l.open(ctx, credential)
		})}
		l.byCredential[credential] = u
	}

	u.calls++
	l.mu.Unlock()
	conn, err := u.conn()
	if err != nil {
		l.end(u)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.remove(u)
		return nil, nil, err
	}
	return u, conn, nil
}

func (l *logins) end(u *login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	u.calls--
	u.used = time.Now()
}

// makeRoom reports whether there is room for another user. It may close the connection that was
// idle for longest.
func (l *logins) makeRoom() bool {
	if len(l.byCredential) < maxUsers {
		return true
	}
	var idle *login
	for _, u := range l.byCredential {
		if u.calls == 0 && (idle == nil || u.used.Before(idle.used)) {
			idle = u
		}
	}
	if idle != nil {
		l.remove(idle)
	}
	return idle != nil
}
