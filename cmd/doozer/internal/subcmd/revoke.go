package subcmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"path"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/proto"
)

// NowFlag adds the flag of the verbs that can end a session, which skips the lockqueue.Revocation.
func NowFlag(fs *flag.FlagSet) *bool {
	return fs.Bool("now", false, "free the locks of an ended session at once, although their holder may still run")
}

// RevokeSession deletes the file of a session under the condition of client.Client.Del. The session's locks
// pass on once their holder has had time to stop.
func (inv *Invocation) RevokeSession(ctx context.Context, file string, rev int64) error {
	session := path.Base(file)
	places, err := inv.readPlaces(ctx, session)
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		leases, leasesErr := inv.ReadLeases(ctx)
		own, ownRev, err := inv.Client.Get(ctx, ctl.SessionLease(session))
		if err := cmp.Or(leasesErr, err); err != nil {
			return err
		}

		const existsStep, delStep = 0, 1
		r := leases.Revocation(session, string(own), ownRev)
		_, err = inv.Writer().Commit(ctx, AddRevocation(new(client.Txn).Check(file, client.Clobber).Del(file, rev), r))
		switch step, hasStep := client.FailedStep(err); {
		case err == nil:
			inv.ReportRevocation(r, places)
			return nil
		case hasStep && step == existsStep && rev <= 0 && errors.Is(err, client.ErrRevMismatch):
			return nil
		case !hasStep, !errors.Is(err, client.ErrRevMismatch), step <= delStep, attempt == Attempts:
			return NameRequest("del "+file, err)
		}
	}
}

// FreeLocks deletes the places that an ended session has in the queues of locks, such as those that an earlier
// revocation has left.
func (inv *Invocation) FreeLocks(ctx context.Context, session string) error {
	places, err := inv.readPlaces(ctx, session)
	if err != nil {
		return err
	}
	for _, place := range places {
		if err := inv.Writer().Del(ctx, place, client.Clobber); err != nil {
			return err
		}
	}
	return nil
}

// readPlaces returns the places of a session in the queues of locks, as far as the user may read them. The link
// of such a place names the session, or has the TTL of its revocation.
func (inv *Invocation) readPlaces(ctx context.Context, session string) (places []string, _ error) {
	for link, err := range inv.Client.Walk(ctx, ctl.Links+"/**") {
		if err != nil {
			return nil, err
		}
		_, hasTTL := ctl.ParseLifetime(string(link.Value))
		if file := ctl.Linked(link.Path); ctl.LockOf(file, session) != "" && (hasTTL || string(link.Value) == session) {
			places = append(places, file)
		}
	}
	return places, nil
}

// Leases has the cluster's settings that decide how long a session lives.
type Leases struct {
	common                time.Duration
	commonRev, plannedRev int64
}

// ReadLeases reads the cluster's lease, and whether an outage is planned.
func (inv *Invocation) ReadLeases(ctx context.Context) (Leases, error) {
	common, commonRev, commonErr := inv.Client.Get(ctx, ctl.Lease)
	_, plannedRev, plannedErr := inv.Client.Get(ctx, ctl.Planned)
	return Leases{proto.Lease(common), commonRev, plannedRev}, cmp.Or(commonErr, plannedErr)
}

// Revocation returns the revocation of a session whose ctl.SessionLease has the value own and the revision ownRev.
func (l Leases) Revocation(session, own string, ownRev int64) lockqueue.Revocation {
	r := lockqueue.Revocation{Session: session, Lease: l.common, LeaseRev: ownRev}
	if lease, hasOwn := ctl.ParseLifetime(own); hasOwn {
		r.Lease = ctl.OwnLease(lease, l.commonRev, l.plannedRev)
	}
	return r
}

// AddRevocation adds the step of r to a transaction that deletes its session, and returns the transaction.
func AddRevocation(txn *client.Txn, r lockqueue.Revocation) *client.Txn {
	s := r.Step()
	return txn.Set(s.Path, s.Rev, s.Value)
}

// ReportRevocation tells the user when the locks among the files of a revoked session pass on.
func (inv *Invocation) ReportRevocation(r lockqueue.Revocation, files []string) {
	for _, file := range files {
		if lock := ctl.LockOf(file, r.Session); lock != "" {
			inv.Report("the session leaves the lock %s within %v; if its program has stopped: doozer rm -f %s", lock, r.TTL(), file)
		}
	}
}
