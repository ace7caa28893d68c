package bulk

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"strconv"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/undocmd"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// This file connects the verbs to package undocmd.

func newCommand(inv *subcmd.Invocation) *undocmd.Command {
	cmd := &undocmd.Command{
		Client: inv.Writer(), User: inv.LoginName(), Program: "doozer",
		Out: inv.Out, Errs: inv.Errs, IsTerminal: inv.Terminal,
	}
	if inv.AwaitsFleet {
		cmd.DeferUndo = inv.Change.DeferUndo
	}
	return cmd
}

// writePlanned calls write, and prints the revision that it returns. With -durable, it first waits until
// the changes are on disk.
func writePlanned(ctx context.Context, inv *subcmd.Invocation, write func(*undocmd.Command) (int64, error)) error {
	disks, err := inv.BeginDiskWait(ctx)
	if err != nil {
		return nothingWritten(err)
	}
	cmd := newCommand(inv)
	rev, err := write(cmd)
	if err == nil || errors.Is(err, client.ErrRevMismatch) { // some files may be written despite a mismatch
		err = cmp.Or(disks.AwaitSaved(ctx), err)
	}
	if err != nil {
		return err
	}
	noteChange(inv, cmd, rev)
	return inv.PrintField("rev", rev)
}

// merge converts the files and flags into the input from which package undo plans the writes.
func (p *bulkWrite) merge(rule undo.SessionRule) undo.Merge {
	m := undo.Merge{Root: p.dir, Files: make(undo.Tree, len(p.files)), Overwrite: p.Force, Keep: p.skip, Sessions: rule}
	m.Excludes = p.exclude.excludes
	for _, f := range p.files {
		m.Files[f.Path] = undo.File{Value: f.Value, Rev: undo.Unwritten, Lifetime: f.Lifetime, Session: f.Session}
	}
	return m
}

// pushFlags holds the flags -delete, -dry-run and -unchanged-since of import and cp.
type pushFlags struct {
	deletes, isDryRun bool
	since             *int64
}

// add registers the flags. deletes is the help text of -delete, and wantedRev describes a valid
// -unchanged-since in the error for an invalid one.
func (f *pushFlags) add(flags *flag.FlagSet, deletes, wantedRev string) {
	flags.BoolVar(&f.deletes, "delete", false, deletes)
	flags.BoolVar(&f.isDryRun, "dry-run", false, "print the whole diff, and write nothing")
	flags.Func("unchanged-since", "overwrite files, but write nothing if one has changed after this `revision`",
		func(text string) error {
			rev, err := strconv.ParseInt(text, 10, 64)
			if err != nil || rev < 0 {
				return errors.New("the value has to be " + wantedRev)
			}
			f.since = &rev
			return nil
		})
}

// isPush reports whether -delete or -unchanged-since was given, which makes an import or a copy a push.
func (f *pushFlags) isPush() bool { return f.deletes || f.since != nil }

// pushFiles carries out an import or a copy with -delete or -unchanged-since, and prints the revision of
// the result. checkDeletions, if not nil, gets the paths to be deleted, and can veto the push with an
// error.
func (p *bulkWrite) pushFiles(ctx context.Context, checkDeletions func(context.Context, []string) error) error {
	push := undocmd.Push{
		Merge: p.merge(undo.LeaveSessions), Mark: p.mark, Copy: p.origin, Since: p.since, DryRun: p.isDryRun,
		OverwriteFlags: "-f or -unchanged-since", CheckDeletions: checkDeletions,
	}
	push.Delete = p.deletes
	write := func(cmd *undocmd.Command) (int64, error) {
		if push.Since != nil { // another node may still keep that revision
			cmd.History = p.OpenHistory()
			defer cmd.History.Close()
		}
		return cmd.Push(ctx, &push)
	}
	if push.DryRun {
		_, err := write(newCommand(p.Invocation))
		return explainTransfer(err)
	}
	return explainTransfer(writePlanned(ctx, p.Invocation, write))
}

// explainTransfer attaches the exit status to an error from planning an import, a copy or a move.
func explainTransfer(err error) error {
	switch {
	case errors.Is(err, undo.ErrOverlap), errors.Is(err, undo.ErrCtl), errors.As(err, new(*undo.SessionError)):
		return subcmd.ExitError{Status: cli.ExitUsage, Err: err}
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
