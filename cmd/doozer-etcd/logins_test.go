package main

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/client"
)

// fakeCluster accepts all users, until valid is false.
type fakeCluster struct {
	valid  bool
	closed chan string
}

func (c *fakeCluster) open(_ context.Context, credential string) (*userConn, error) {
	if !c.valid {
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	return &userConn{new(services), func(context.Context) error {
		if c.valid {
			return nil
		}
		return client.ErrPermission
	}, func() { c.closed <- credential }}, nil
}

func newFakeLogins(t *testing.T) (*logins, *fakeCluster) {
	key, err := newTokenKeys("s", "")
	assert.Equal(t, nil, err)
	c := &fakeCluster{valid: true, closed: make(chan string, 2*maxUsers)}
	return newLogins(t.Context(), key, c.open), c
}

// TestUnusedLoginsEnd checks that tokens and connections end when nobody uses them, and not before.
func TestUnusedLoginsEnd(t *testing.T) {
	l, c := newFakeLogins(t)
	token, err := l.authenticate(t.Context(), "ann:1")
	assert.Equal(t, nil, err)
	_, done, err := l.use(t.Context(), token)
	assert.Equal(t, nil, err)
	l.endUnused(time.Now().Add(time.Hour))
	assert.Equal(t, 1, len(l.byCredential))
	assert.Equal(t, 0, len(l.tokens))
	assert.Equal(t, nil, done(nil))
	l.endUnused(time.Now().Add(time.Hour))
	assert.Equal(t, "ann:1", <-c.closed)
	_, _, err = l.use(t.Context(), "no token")
	assert.Equal(t, rpctypes.ErrGRPCInvalidAuthToken, err)
}

// TestTokensLastWhileUsed checks that a token outlasts its own time if it is used.
func TestTokensLastWhileUsed(t *testing.T) {
	l, _ := newFakeLogins(t)
	now := time.Now()
	token := l.keys.newToken("ann:1", now.Add(tokenLife))
	for range 5 {
		_, ok := l.credentialOf(token, now)
		assert.T(t, ok)
		now = now.Add(tokenLife - time.Second)
	}
	_, ok := l.credentialOf(token, now.Add(time.Second))
	assert.T(t, !ok)
}

// TestManyUsers checks that idle users make room, and that active ones do not.
func TestManyUsers(t *testing.T) {
	l, c := newFakeLogins(t)
	var calls []func(error) error
	for i := range maxUsers {
		token, err := l.authenticate(t.Context(), fmt.Sprintf("u%d:1", i))
		assert.Equal(t, nil, err)
		if i > 0 {
			_, done, err := l.use(t.Context(), token)
			assert.Equal(t, nil, err)
			calls = append(calls, done)
		}
	}

	token, err := l.authenticate(t.Context(), "one more:1")
	assert.Equal(t, nil, err)
	assert.Equal(t, "u0:1", <-c.closed)
	_, _, err = l.use(t.Context(), token)
	assert.Equal(t, nil, err)
	_, err = l.authenticate(t.Context(), "too many:1")
	assert.Equal(t, codes.ResourceExhausted, status.Code(err))
	assert.Equal(t, nil, calls[0](nil))
	_, err = l.authenticate(t.Context(), "too many:1")
	assert.Equal(t, nil, err)
}

// TestSecretChanges checks that a denied call finds out whether the user's secret is still valid.
func TestSecretChanges(t *testing.T) {
	l, c := newFakeLogins(t)
	token, err := l.authenticate(t.Context(), "ann:1")
	assert.Equal(t, nil, err)
	_, done, err := l.use(t.Context(), token)
	assert.Equal(t, nil, err)
	assert.Equal(t, rpctypes.ErrGRPCPermissionDenied, done(rpctypes.ErrGRPCPermissionDenied))
	_, done, err = l.use(t.Context(), token)
	assert.Equal(t, nil, err)
	c.valid = false
	assert.Equal(t, rpctypes.ErrGRPCInvalidAuthToken, done(rpctypes.ErrGRPCPermissionDenied))
	assert.Equal(t, "ann:1", <-c.closed)
	_, _, err = l.use(t.Context(), token)
	assert.T(t, errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken), err)
}

// TestNoTokenForOldSecret checks that a user with a connection cannot log in again by a secret that
// the cluster no longer accepts.
func TestNoTokenForOldSecret(t *testing.T) {
	l, c := newFakeLogins(t)
	_, err := l.authenticate(t.Context(), "ann:1")
	assert.Equal(t, nil, err)
	c.valid = false
	_, err = l.authenticate(t.Context(), "ann:1")
	assert.Equal(t, rpctypes.ErrGRPCAuthFailed, err)
	assert.Equal(t, "ann:1", <-c.closed)
}
