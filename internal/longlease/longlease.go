// Package longlease lengthens the cluster's session lease for a planned outage, so that clients keep
// their locks and sessions. The usual lease is saved in ctl.UsualLease. It therefore survives the outage
// and the exit of the program that called Begin, and a later End restores it.
//
// # Sessions with a lease of their own
//
// A client gives up its locks by its own clock, so it has to learn of the longer lease, and the members
// have to keep its session for as long as it may count on that:
//
//  1. Begin creates ctl.Planned, and waits until it is on disk. From then on the members keep these
//     sessions for Lease, also after a power cut.
//  2. Begin writes that file and ctl.Lease in one transaction. While their revisions are equal, a
//     renewal counts for Lease: see ctl.OwnLease. Clients notice each write of ctl.Lease.
//  3. End rewrites or deletes ctl.Lease, and gives ctl.Planned a TTL of Lease. So ctl.Planned outlives
//     each renewal that has counted on it, even if the client never hears of the end.
package longlease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// Lease is the session lease during the outage. A lock survives an outage of up to 0.46 * Lease.
const Lease = ctl.OutageLease

// Begin lengthens the cluster's session lease to the constant Lease, unless it is that long already. It
// does the same for sessions with a lease of their own. It returns how long the caller must wait until
// every session has been renewed with the longer lease.
func Begin(ctx context.Context, c *client.Client) (renewed time.Duration, err error) {
	txn := new(client.Txn).SetPersistent(ctl.Planned, client.Clobber, nil)
	// A Nop asks for journals first. ErrNoJournals would not settle a write whose first answer was lost.
	if err = c.Durable().Nop(ctx); err == nil {
		_, err = c.Durable().Commit(ctx, txn)
	}
	if err != nil && !errors.Is(err, client.ErrNoJournals) {
		return 0, fmt.Errorf("write %s: %w", ctl.Planned, err)
	}

	lease, usual, err := read(ctx, c)
	if err != nil {
		return 0, err
	}
	if proto.Lease(lease.Value) < Lease {
		usual.Value, lease.Value = lease.Value, []byte(Lease.String())
		txn.Set(ctl.UsualLease, usual.Rev, usual.Value)
	} else if usual.Rev == client.Missing {
		usual.Value = lease.Value
	}
	if _, err = c.Commit(ctx, txn.Set(ctl.Lease, lease.Rev, lease.Value)); err != nil {
		return 0, fmt.Errorf("lengthen %s: %w", ctl.Lease, err)
	}
	return renewalTime(ctx, c, proto.Lease(usual.Value))
}

// renewalTime returns the time within which clients renew all sessions whose leases are below Lease.
func renewalTime(ctx context.Context, c *client.Client, usual time.Duration) (longest time.Duration, err error) {
	if _, rev, err := c.Stat(ctx, ctl.Sessions); err != nil || rev == client.Missing {
		return 0, err
	}
	if usual < Lease {
		longest = usual
	}
	for f, err := range c.Walk(ctx, ctl.SessionLease("*")) {
		if err != nil {
			return 0, fmt.Errorf("list the leases of sessions: %w", err)
		}
		if own, ok := ctl.ParseLifetime(string(f.Value)); ok && own < Lease {
			longest = max(longest, own/2) // clients renew after a third of the lease
		}
	}
	return longest, nil
}

// End undoes Begin, and reports whether there was anything to undo. A lease that an operator has set
// meanwhile stays.
func End(ctx context.Context, c *client.Client) (ended bool, err error) {
	lease, usual, err := read(ctx, c)
	if err != nil {
		return false, err
	}
	txn, err := expirePlan(ctx, c)
	if err != nil {
		return false, err
	}
	if usual.Rev != client.Missing {
		txn.Del(ctl.UsualLease, usual.Rev)
		if string(lease.Value) == Lease.String() {
			lease.Value = usual.Value
		}
	}
	switch {
	case txn.Len() == 0:
		return false, nil
	case len(lease.Value) > 0:
		txn.Set(ctl.Lease, lease.Rev, lease.Value)
	case lease.Rev != client.Missing:
		txn.Del(ctl.Lease, lease.Rev)
	default:
		txn.Check(ctl.Lease, client.Missing)
	}
	if _, err = c.Commit(ctx, txn); err != nil {
		return false, fmt.Errorf("restore %s: %w", ctl.Lease, err)
	}
	return true, nil
}

// expirePlan returns a transaction that gives ctl.Planned its TTL, if the file exists without one.
func expirePlan(ctx context.Context, c *client.Client) (*client.Txn, error) {
	const link = ctl.Links + ctl.Planned
	_, rev, err := c.Stat(ctx, ctl.Planned)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", ctl.Planned, err)
	}
	_, linkRev, err := c.Stat(ctx, link)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", link, err)
	}
	txn := new(client.Txn)
	if rev != client.Missing && linkRev == client.Missing {
		txn.Check(ctl.Planned, rev).Set(link, client.Missing, ctl.FormatLifetime(Lease))
	}
	return txn, nil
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
