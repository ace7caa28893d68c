package undocmd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/internal/undo"
)

// Move moves a file or a directory, and returns a revision that has all its writes. It writes
// nothing if it knows beforehand that it cannot move everything. undo.TargetOf says what to means.
func (cmd *Command) Move(ctx context.Context, from, to string, overwrite bool) (int64, error) {
	now, err := cmd.Client.Rev(ctx)
	if err != nil {
		return 0, err
	}
	t := &undo.Transfer{From: from, To: to, Move: true, Overwrite: overwrite}
	p, err := t.Plan(ctx, cmd.meteredSource(), now)
	if err == nil {
		err = cmd.checkMove(ctx, t, &p)
	}
	if err != nil {
		return 0, nothingWritten(err)
	}
	format, err := ReadFormat(ctx, cmd.Client)
	if err != nil {
		return 0, nothingWritten(err)
	}

	cmd.paths, cmd.Again = []string{t.From, t.To}, "the same command"
	cmd.reportLeftOut(&p)
	a := &applier{client: cmd.Client, limits: undo.LimitsOf(format), rev: now}
	parts := undo.Split(p.Changes, a.limits)
	switch a.whole = len(parts) == 1; {
	case !a.whole:
		cmd.report("this is not one transaction, but %d: clients see some files moved, and others not yet. "+
			"After an interruption, repeat the command", len(parts))
		err = cmd.applyInParts(ctx, a, parts, len(p.Changes), format)
	case len(p.Changes) > 0:
		if format > 0 { // otherwise the cluster keeps no notes
			undo.MarkParts(parts, now)
		}
		if err = a.applyAll(ctx, parts, func() {}); err == nil {
			cmd.report("to take this back: doozer undo -change %d %s", a.rev, cmd.Words(cmd.paths))
		}
	}
	if err != nil {
		return 0, cmd.explainStop(err, a, &p, []*undo.Goal{{IsImport: true}})
	}
	if err := cmd.checkMoved(ctx, t.From, a.rev); err != nil {
		return 0, fmt.Errorf("%s moved, but %w", filesText(a.done), err)
	}
	cmd.report("%s moved", filesText(a.done))
	return a.rev, nil
}

// checkMove returns an error if a file of the plan cannot move.
func (cmd *Command) checkMove(ctx context.Context, t *undo.Transfer, p *undo.Plan) error {
	if len(p.Blocked) > 0 {
		return refusalf(client.ErrRevMismatch, "a file of a session is in the way of %s", p.Blocked[0])
	}
	limited, err := hasRules(ctx, cmd.Client)
	if err != nil || !limited {
		return err
	}
	if len(p.Changes) == 0 || p.Changes[0].Path != t.To {
		cmd.report(hiddenFilesNote)
	}

	lots := slices.Collect(slices.Chunk(p.Changes, askedTogether/2))
	return undo.ForEach(len(lots), func(i int) error {
		var written []string
		for _, c := range lots[i] {
			written = append(written, c.Original.Path, c.Path)
		}
		allowed, err := own.CountWritable(ctx, cmd.Client, written...)
		if err == nil && allowed < len(written) {
			return refusalf(client.ErrPermission, "this user may not write %s", written[allowed])
		}
		return err
	})
}

// checkMoved returns an error if the source still has files at a revision, except those of sessions.
func (cmd *Command) checkMoved(ctx context.Context, from string, rev int64) error {
	left, err := cmd.ReadTree(ctx, from, rev)
	if err != nil {
		return fmt.Errorf("the result cannot be read: %w", err)
	}
	maps.DeleteFunc(left, func(_ string, f undo.File) bool { return f.Session != "" })
	if len(left) > 0 {
		return refusalf(client.ErrRevMismatch, "these or their targets were written meanwhile, and stay until "+
			"you repeat the command: %s", listText(slices.Sorted(maps.Keys(left)), maxListed))
	}
	return nil
}
