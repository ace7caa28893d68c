package undocmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/putfiles"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// run holds the transactions that one invocation of a command has to write.
type run struct {
	applier
	kind  undo.Kind
	goals []*undo.Goal // the paths that the run writes, with their present files
	parts [][]undo.Change
	files int

	again string // the text after "continue with" in messages, or "" for none
}

// newRun splits the changes of a command into transactions.
func (cmd *Command) newRun(m undo.Mark, goals []*undo.Goal, changes []undo.Change) *run {
	r := &run{kind: m.Kind, goals: goals, files: len(changes), again: "the same command"}
	r.client, r.limits, r.rev, r.mark = cmd.Client, undo.Limits(), goals[0].Now, m
	r.missing = make(map[string]bool)
	r.parts = undo.Split(m.Kind, changes, r.limits)
	r.whole = len(r.parts) == 1
	return r
}

// write commits the run's transactions, and prints the command that undoes them. After an error it
// reports how many files were written.
func (cmd *Command) write(ctx context.Context, r *run) (err error) {
	if cmd.Written = newWritten(r.goals); r.files == 0 {
		return nil
	}
	if r.mark, r.begun, err = cmd.beginRun(ctx, r.mark, r.goals); err != nil {
		return cmd.explainStop(err, r)
	}
	cmd.Written.Narrow(r.mark, r.parts...)

	if len(r.parts) == 1 {
		err = r.applyAll(ctx, r.parts, func() {})
	} else {
		bar := NewProgress(cmd.Errs, r.files)
		err = r.applyAll(ctx, r.parts, func() { bar.Show(r.done + len(r.changed)) })
		bar.End()
	}

	if r.done > 0 || r.unsure {
		cmd.ReportUndo(ctx, r.mark, r.begun, r.written, pathsOfAllRuns(r.mark, cmd.paths)...)
	}
	if len(r.changed) > 0 && r.kind == undo.Undo {
		cmd.report("skipped, because they have changed meanwhile: %s", listText(r.changed, maxListed))
	}
	if err != nil {
		return cmd.explainStop(err, r)
	}
	return nil
}

// pathsOfAllRuns returns the paths for the printed line that undoes a command. These are the named
// paths, or "/" for a continued undo, whose earlier runs may have named other paths.
func pathsOfAllRuns(m undo.Mark, named []string) []string {
	if m.Kind != undo.Undo || m.Begun == 0 || slices.ContainsFunc(named, ctl.Contains) {
		return named
	}
	return []string{"/"}
}

// beginRun checks whether this run continues an interrupted command. It returns m, the label that groups
// the command's writes for undo, updated accordingly, and the cluster's current revision.
func (cmd *Command) beginRun(ctx context.Context, m undo.Mark, goals []*undo.Goal) (_ undo.Mark, begun int64, err error) {
	// Read the revision first. A client leaves a node without quorum sooner after a short read than after a
	// search of the log, which may take long at a healthy node too.
	if begun, err = cmd.Client.Rev(ctx); err != nil {
		return m, 0, err
	}
	if m, err = m.Resume(ctx, source{Client: cmd.Client}, goals, cmd.User); err != nil {
		return m, 0, err
	}
	if m.Begun > 0 {
		cmd.report("this continues the %s that began after revision %d, and one undo covers both", m.Kind, m.Begun)
	} else if len(goals) > 0 && goals[0].UnsureRun > 0 {
		cmd.report("the node cannot search its log now: if the %s at revision %d was interrupted, it needs an undo of its own",
			m.Kind, goals[0].UnsureRun)
	}
	return m, begun, nil
}

// NewWriter returns the writer for an import or a copy that is not a push. target has the present files,
// which are needed to continue an interrupted run. If target is nil, each run is a new command. The
// writer labels its writes with m, for undo.
func (cmd *Command) NewWriter(ctx context.Context, m undo.Mark, target *undo.Goal) (w putfiles.Writer, err error) {
	var goals []*undo.Goal
	if target != nil {
		goals = append(goals, target)
	}
	w.Client, w.MarksEnd = cmd.Client, target != nil
	w.Mark, w.Begun, err = cmd.beginRun(ctx, m, goals)
	return w, err
}

// ReportUndo prints the line that undoes a command whose run began after revision begun. written is the
// revision of one of its transactions. If written is 0, because no answer has arrived, ReportUndo
// searches the log for such a revision.
func (cmd *Command) ReportUndo(ctx context.Context, m undo.Mark, begun, written int64, paths ...string) {
	ctx, release := proc.OutliveSignal(ctx, grace)
	defer release()
	for _, root := range cmd.Roots(paths) {
		if written == 0 { // errors are ignored, and only omit the printed line
			now, _ := cmd.Client.Rev(ctx)
			since := proto.LogFilter{User: cmd.User, From: begun + 1, To: now}
			found, _ := m.FindRun(ctx, source{Client: cmd.Client}, root, since)
			written = found.Rev
		}
	}
	if written <= 0 {
		return
	}
	cmd.Written.Undo = fmt.Sprintf("-change %d %s", written, cmd.Words(paths))
	if cmd.DeferUndo != nil {
		cmd.DeferUndo(cmd.Written.Undo)
	} else {
		cmd.report("to take this back: doozer undo %s", cmd.Written.Undo)
	}
}

// explainStop reports how many files a run had written when err stopped it, and how to continue. It
// returns the error for the user.
func (cmd *Command) explainStop(err error, r *run) error {
	done := "done"
	if r.kind == undo.Undo {
		done = "back"
		if r.whole && errors.Is(err, client.ErrRevMismatch) {
			cmd.report(keepChangedHint)
		}
	}
	if errors.Is(err, context.Canceled) {
		err = cli.ErrInterrupted
	}

	switch {
	case errors.Is(err, client.ErrNotDurable) && r.done == r.files:
		return err
	case r.done == 0 && !r.unsure:
		return nothingWritten(err)
	case r.unsure:
		cmd.report("%d of %s are %s, and the outcome of the last transaction is unknown", r.done, filesText(r.files), done)
		if errors.As(err, new(*client.Error)) && !errors.Is(err, client.ErrOutcomeUnknown) {
			err = fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, err)
		}
	default:
		cmd.report("%d of %s are %s", r.done, filesText(r.files), done)
	}
	if r.again != "" {
		cmd.report("continue with %s", r.again)
	}
	return err
}
