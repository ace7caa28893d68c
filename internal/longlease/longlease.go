// Package longlease lengthens the cluster's session lease for a planned outage, so that clients keep
// their locks and sessions. The usual lease waits in ctl.UsualLease. So the outage, or the end of
// the program that began it, does not lose it, and a later End puts it back.
package longlease

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// Lease is the lease during the outage. A lock survives 0.46 of it.
const Lease = 5 * time.Minute

// Begin sets the lease to Lease, unless it is that long already. It returns the time after which
// each session has been renewed with it.
func Begin(ctx context.Context, c *client.Client) (renewed time.Duration, err error) {
	lease, usual, err := read(ctx, c)
	switch {
	case err != nil:
		return 0, err
	case proto.Lease(lease.Value) < Lease:
		usual.Value = lease.Value
		_, err = c.Commit(ctx, new(client.Txn).
			Set(ctl.Lease, lease.Rev, []byte(Lease.String())).
			Set(ctl.UsualLease, usual.Rev, usual.Value))
		if err != nil {
			return 0, fmt.Errorf("lengthen %s: %w", ctl.Lease, err)
		}
	case usual.Rev == client.Missing:
		return 0, nil
	}

	if _, rev, err := c.Stat(ctx, ctl.Sessions); err != nil || rev == client.Missing {
		return 0, err
	}
	return proto.Lease(usual.Value), nil
}

// End puts back the lease from before Begin, and reports whether there was one. A lease that an
// operator has set meanwhile stays.
func End(ctx context.Context, c *client.Client) (ended bool, err error) {
	lease, usual, err := read(ctx, c)
	if err != nil || usual.Rev == client.Missing {
		return false, err
	}
	txn := new(client.Txn).Del(ctl.UsualLease, usual.Rev)
	switch {
	case string(lease.Value) != Lease.String():
	case len(usual.Value) == 0:
		txn.Del(ctl.Lease, lease.Rev)
	default:
		txn.Set(ctl.Lease, lease.Rev, usual.Value)
	}
	if _, err = c.Commit(ctx, txn); err != nil {
		return false, fmt.Errorf("put back %s: %w", ctl.Lease, err)
	}
	return true, nil
}

// Session is a session with a lease of its own.
type Session struct {
	Name, Label string
	Lease       time.Duration // with its lock-delay
}

// maxListed limits the sessions that Unprotected returns.
const maxListed = 10

// Unprotected counts the sessions that Begin does not protect, and returns the first of them. Their
// own leases are shorter than Lease, and only their clients can change them.
func Unprotected(ctx context.Context, c *client.Client) (first []Session, count int, err error) {
	prefix := ctl.SessionLease("")
	for f, err := range c.Walk(ctx, prefix+"*") {
		if err != nil {
			return nil, 0, fmt.Errorf("list the leases of sessions: %w", err)
		}
		lease, isLease := ctl.ParseLifetime(string(f.Value))
		if !isLease || lease >= Lease {
			continue
		}
		if count++; count > maxListed {
			continue
		}
		name := strings.TrimPrefix(f.Path, prefix)
		text, _, err := c.Get(ctx, ctl.Sessions+"/"+name)
		if err != nil {
			return nil, 0, fmt.Errorf("read the session %s: %w", name, err)
		}
		first = append(first, Session{name, ctl.ParseSession(string(text)).Label, lease})
	}
	return first, count, nil
}

// read returns the files ctl.Lease and ctl.UsualLease.
func read(ctx context.Context, c *client.Client) (lease, usual client.File, err error) {
	if lease.Value, lease.Rev, err = c.Get(ctx, ctl.Lease); err == nil {
		usual.Value, usual.Rev, err = c.Get(ctx, ctl.UsualLease)
	}
	if err != nil {
		err = fmt.Errorf("read the session lease: %w", err)
	}
	return lease, usual, err
}
