package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/journal"
)

// restoreSource says where "restore" takes its files from.
type restoreSource struct {
	from    string // the path of a snapshot, or "" to read the journal
	salvage bool   // restore the readable part of damaged data
}

// readToRestore returns the tree to restore. The journal a may be nil if src names a snapshot.
func (e *env) readToRestore(ctx context.Context, a *journal.Archive, src restoreSource) (*journal.Tree, error) {
	switch {
	case src.from == "":
		return e.readJournalToRestore(ctx, a, src.salvage)
	case e.rev != 0 || !e.at.IsZero():
		return nil, usageError("-from cannot be combined with -rev or -at: a snapshot holds only one revision")
	case src.salvage:
		return e.reportLosses(journal.SalvageSnapshot(src.from))
	}
	t, err := journal.LoadSnapshot(src.from)
	return t, adviseSalvage(err)
}

func (e *env) readJournalToRestore(ctx context.Context, a *journal.Archive, salvage bool) (*journal.Tree, error) {
	rev, err := e.findRev(ctx, a)
	if err != nil {
		return nil, err
	}
	isLatest := e.rev <= 0 && e.at.IsZero()
	if isLatest {
		for _, loss := range a.LossesAfter(rev) { // only warn: the tree at rev can still be complete
			e.warn("changes after revision %d may be missing: %v", rev, loss)
		}
	}
	if salvage {
		bar := e.startProgress("reading", a.Bytes())
		s, err := a.Salvage(rev, bar.journalProgress(ctx))
		bar.done()
		return e.reportLosses(s, err)
	}

	t, err := e.treeAt(ctx, a, rev, nil)
	if isLatest && errors.Is(err, journal.ErrMissing) { // -salvage also helps if journal files are missing
		return nil, fmt.Errorf("%w. %s", err, cli.SalvageAdvice)
	}
	return t, adviseSalvage(err)
}

// adviseSalvage appends the advice to use -salvage if err reports damaged data.
func adviseSalvage(err error) error {
	if errors.As(err, new(*journal.Damage)) || errors.Is(err, journal.ErrNotWhole) {
		return fmt.Errorf("%w. %s", err, cli.SalvageAdvice)
	}
	return err
}

// reportLosses warns of each loss in a tree that was salvaged from damaged data, and returns the tree.
// If err is not nil, it only returns err.
func (e *env) reportLosses(s *journal.Salvaged, err error) (*journal.Tree, error) {
	if err != nil {
		return nil, err
	}
	for _, loss := range s.Losses {
		e.warn("%v", loss)
	}
	if len(s.Losses) > 0 {
		e.warn("the tree is incomplete: in the parts listed above, files can be missing, outdated, or back after their " +
			"deletion. That includes users, permissions and locks. Check them before programs use the cluster")
	}
	return s.Tree, nil
}
