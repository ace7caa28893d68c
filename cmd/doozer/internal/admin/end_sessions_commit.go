package admin

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// ending ends the sessions of a plan.
type ending struct {
	onlyUnused bool // -unused

	plan sessionsPlan
	rev  int64 // the plan has the files that its sessions have got up to this revision
}

const (
	// endedAtOnce is how many sessions end in one transaction. Each takes two steps, and the node adds one.
	endedAtOnce = client.MostSteps / 4
	// reportedConflicts is how many transactions in a row fail because of other writes, before the command
	// says why it takes long.
	reportedConflicts = 1000
)

// carryOut ends the sessions, and waits until the cluster has deleted their files.
func (e *ending) carryOut(ctx context.Context, inv *subcmd.Invocation) error {
	if e.onlyUnused { // a session without files holds no lock
		ctx = client.WithHolder(ctx, client.HolderStopped)
	}
	for todo, conflicts := slices.Sorted(maps.Keys(e.plan)), 0; len(todo) > 0; {
		if conflicts == reportedConflicts && e.onlyUnused {
			inv.Report("other writes have come first %d times; trying again. "+
				"To finish sooner, pause the busiest writer, or leave out -unused", conflicts)
		}
		if e.onlyUnused {
			if err := e.readNewFiles(ctx, inv); err != nil {
				return err
			}
		}
		rest, err := e.endFirst(ctx, inv, todo)
		if err != nil {
			return err
		}
		if conflicts++; len(rest) < len(todo) {
			conflicts = 0
		}
		todo = rest
	}
	inv.ReportLockWait(e.plan.lockEntries())

	for {
		isLeft, err := e.plan.hasLeftovers(ctx, inv.Client)
		if err != nil || !isLeft {
			return err
		}
		if !wait.Sleep(ctx, subcmd.Pause) {
			return context.Cause(ctx)
		}
	}
}

// readNewFiles adds the files that the sessions have got since e.rev to the plan.
func (e *ending) readNewFiles(ctx context.Context, inv *subcmd.Invocation) error {
	present, err := inv.Client.Rev(ctx)
	if err != nil {
		return err
	}
	for _, dir := range []string{store.OldLockDir, ctl.Links} {
		filter := proto.LogFilter{From: e.rev + 1, Detail: store.MaxPath}
		for more := true; more; {
			page, err := inv.Client.Log(ctx, dir, filter)
			if err != nil {
				return err
			}
			if page.First > filter.From || len(page.Missing) > 0 {
				return errors.New("the node no longer has all changes since the list of sessions")
			}
			for _, change := range page.Changes {
				if change.Op == "set" && change.Detail != nil {
					e.plan.addFile(string(change.Detail.Value), ctl.Linked(change.Path))
				}
			}
			filter, more = filter.After(page), page.More
		}
	}
	e.rev = present
	return nil
}

// endFirst tries to end the first sessions of todo in one transaction, and returns the sessions that remain
// to be ended. A session that has ended meanwhile is left out, because another client may have taken its
// name. With -unused, a session that has got a file is removed from the plan.
func (e *ending) endFirst(ctx context.Context, inv *subcmd.Invocation, todo []string) (rest []string, _ error) {
	txn, lot := new(client.Txn), todo[:min(len(todo), endedAtOnce)]
	for i, name := range lot {
		if s := e.plan[name]; e.onlyUnused && len(s.files) > 0 {
			inv.Report("the session %s stays, because it has got the file %s meanwhile", name, s.files[0])
			delete(e.plan, name)
			todo[i] = todo[0]
			return todo[1:], nil
		}
		e.plan[name].addEnd(txn)
	}
	if e.onlyUnused {
		// No step can require that a session has no file, because a new file changes nothing else of its
		// session. So the transaction requires that no file at all was written since e.rev.
		txn.CompareRange(client.Range{Dir: "/"}, client.Revision, client.Less|client.Equal, e.rev)
	}

	_, err := inv.Writer().Commit(ctx, txn)
	switch step, hasStep := client.FailedStep(err); {
	case err == nil:
		return todo[len(lot):], nil
	case !errors.Is(err, client.ErrRevMismatch), errors.Is(err, client.ErrOtherCluster):
		return nil, err
	case hasStep && step/2 < len(lot):
		return e.dropEnded(ctx, inv, todo, len(lot), step/2)
	}
	return todo, nil // a file was written, or a session has just set its lock-delay
}

// dropEnded returns todo without todo[failed], and without those of its first n sessions that are missing.
// Leaked sessions often expire in crowds, and would otherwise each cost a failed transaction.
func (e *ending) dropEnded(ctx context.Context, inv *subcmd.Invocation, todo []string, n, failed int) ([]string, error) {
	reads := make([]client.Read, n)
	for i := range reads {
		reads[i] = client.Read{Path: e.plan[todo[i]].path, NoValue: true}
	}
	dropped := 0
	for i, r := range inv.Client.ReadAll(ctx, reads) {
		if r.Err != nil {
			return nil, r.Err
		}
		if i == failed || len(r.Files) == 0 {
			todo[i] = todo[dropped]
			dropped++
		}
	}
	return todo[dropped:], nil
}

// addEnd adds the two steps that end the session. They fail if it has ended meanwhile.
func (s *usersSession) addEnd(txn *client.Txn) {
	if s.created > 0 {
		txn.Compare(s.path, client.Created, client.Equal, s.created)
	} else {
		txn.Check(s.path, client.Clobber)
	}
	txn.Del(s.path, client.Clobber)
}
