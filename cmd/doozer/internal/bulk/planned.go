package bulk

import (
	"cmp"
	"context"
	"errors"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// This file connects the verbs to package undocmd.

func newCommand(inv *subcmd.Invocation) *undocmd.Command {
	return &undocmd.Command{Client: inv.Writer(), Program: "doozer", Out: inv.Out, Errs: inv.Errs}
}

// writePlanned calls write, and prints its revision, with -durable once that is on disk.
func writePlanned(ctx context.Context, inv *subcmd.Invocation, write func(*undocmd.Command) (int64, error)) error {
	disks, err := inv.BeginDiskWait(ctx)
	if err != nil {
		return nothingWritten(err)
	}
	rev, err := write(newCommand(inv))
	if err == nil || errors.Is(err, client.ErrRevMismatch) { // then some files may be written
		err = cmp.Or(disks.AwaitSaved(ctx), err)
	}
	if err != nil {
		return err
	}
	return inv.PrintField("rev", rev)
}

// state returns the file as it is going to be.
func (f *plannedFile) state() undo.File {
	return undo.File{Value: f.Value, Rev: undo.Unwritten, Lifetime: f.Lifetime, Session: f.Session}
}

// pushFiles writes the files as a push, and prints the revision of the result.
func (p *bulkWrite) pushFiles(ctx context.Context, push undocmd.Push) error {
	push.Dir, push.Overwrite, push.Keep, push.Files = p.dir, p.Force, p.skip, make(undo.Tree, len(p.files))
	for _, f := range p.files {
		push.Files[f.Path] = f.state()
	}
	if push.DryRun {
		_, err := newCommand(p.Invocation).Push(ctx, &push)
		return err
	}
	return writePlanned(ctx, p.Invocation, func(cmd *undocmd.Command) (int64, error) { return cmd.Push(ctx, &push) })
}

// explainTransfer gives the planner's refusal of a copy or a move its exit status.
func explainTransfer(err error) error {
	switch {
	case errors.Is(err, undo.ErrOverlap), errors.Is(err, undo.ErrCtl), errors.As(err, new(*undo.SessionError)):
		return subcmd.ExitError{Status: cli.ExitUsage, Err: err}
	case errors.Is(err, undo.ErrExists):
		return subcmd.Mismatchf("%v (-f overwrites it)", err)
	case errors.Is(err, store.ErrBadPath), errors.As(err, new(*undo.AmbiguousError)):
		return subcmd.ErrorLike(client.ErrBadPath, "%v", err)
	case errors.Is(err, store.ErrNoEnt):
		return subcmd.ErrorLike(client.ErrNoEnt, "%v", err)
	case errors.Is(err, store.ErrIsDir):
		return subcmd.ErrorLike(client.ErrIsDir, "%v", err)
	case errors.Is(err, store.ErrNotDir):
		return subcmd.ErrorLike(client.ErrNotDir, "%v", err)
	}
	return err
}
