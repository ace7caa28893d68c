package subcmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"path"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// NowFlag adds the flag of the verbs that can end a session, which skips the lockqueue.Revocation.
func NowFlag(fs *flag.FlagSet) *bool {
	return fs.Bool("now", false, "free the locks of an ended session at once, although their holder may still run")
}

// RevokeSession deletes the file of a session if its revision is at most rev. The session's locks pass on
// once their holder has had time to stop.
func (inv *Invocation) RevokeSession(ctx context.Context, file string, rev int64) error {
	session := path.Base(file)
	for attempt := 1; ; attempt++ {
		files, err := inv.filesOfSession(ctx, session)
		if err != nil {
			return err
		}
		r, err := inv.PlanRevocation(ctx, session, files)
		if err != nil {
			return err
		}
		if len(r.Places()) == 0 {
			return inv.Writer().Del(ctx, file, rev)
		}

		const existsStep, delStep = 0, 1
		txn := new(client.Txn).Check(file, client.Clobber).Del(file, rev)
		_, err = inv.Writer().Commit(ctx, AddRevocation(txn, r))
		switch step, hasStep := client.FailedStep(err); {
		case err == nil:
			inv.ReportRevocation(r)
			return nil
		case !hasStep, !errors.Is(err, client.ErrRevMismatch), step == delStep, attempt == Attempts:
			return NameRequest("del "+file, err)
		case step == existsStep:
			return nil
		}
	}
}

// filesOfSession returns the files that belong to a session, as far as the user may read them.
func (inv *Invocation) filesOfSession(ctx context.Context, session string) (files []string, _ error) {
	for link, err := range inv.Client.Walk(ctx, ctl.Links+"/**") {
		if err != nil {
			return nil, err
		}
		if string(link.Value) == session {
			files = append(files, ctl.Linked(link.Path))
		}
	}
	return files, nil
}

// PlanRevocation returns the revocation of a session that has some files. It reads the session's lease
// only if one of the files is a place in a queue.
func (inv *Invocation) PlanRevocation(ctx context.Context, session string, files []string) (lockqueue.Revocation, error) {
	const otherSteps = 3 // the check and the deletion of the session, and the check of its lease
	r := lockqueue.Revocation{Session: session, Files: files}
	switch places := len(r.Places()); {
	case places == 0:
		return r, nil
	case places > client.MostSteps-otherSteps:
		return r, UsageError(fmt.Sprintf("the session %s has %d locks, too many for one transaction: "+
			"stop its program, and add -now", session, places))
	}

	own, ownRev, ownErr := inv.Client.Get(ctx, ctl.SessionLease(session))
	common, commonRev, commonErr := inv.Client.Get(ctx, ctl.Lease)
	_, plannedRev, plannedErr := inv.Client.Get(ctx, ctl.Planned)
	r.Lease, r.LeaseRev = proto.Lease(common), ownRev
	if lease, hasOwn := ctl.ParseLifetime(string(own)); hasOwn {
		r.Lease = ctl.OwnLease(lease, commonRev, plannedRev)
	}
	return r, cmp.Or(ownErr, commonErr, plannedErr)
}

// AddRevocation adds the steps of r to a transaction that deletes its session, and returns the transaction.
func AddRevocation(txn *client.Txn, r lockqueue.Revocation) *client.Txn {
	for _, s := range r.Steps() {
		if s.Kind == store.Check {
			txn.Check(s.Path, s.Rev)
		} else {
			txn.Set(s.Path, s.Rev, s.Value)
		}
	}
	return txn
}

// ReportRevocation tells the user when the locks of a revoked session pass on.
func (inv *Invocation) ReportRevocation(r lockqueue.Revocation) {
	for _, place := range r.Places() {
		inv.Report("the session leaves the lock %s within %v; if its program has stopped: doozer rm -f %s",
			path.Dir(place), r.TTL(), place)
	}
}
