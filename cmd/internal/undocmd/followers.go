package undocmd

import (
	"context"
	"iter"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/internal/undo"
)

// This file is about the programs that follow the files of a command.

// Written describes the writes of a command, for a caller that waits until programs run them.
type Written struct {
	// Paths has the files that the command has changed. If it has changed none, or continues an interrupted
	// command, they are files or directories that contain all that it could have changed.
	Paths []string
	Begun time.Time // a time just before the first write
	Undo  string    // the arguments of "doozer undo" that revert the command; empty if it has written nothing
}

// newWritten describes a command that has reached its goals without a write.
func newWritten(goals []*undo.Goal) Written {
	w := Written{Begun: time.Now()}
	for _, g := range goals {
		if files := g.SelectedFiles(); files != nil { // the root can be the whole tree
			w.Paths = append(w.Paths, files...)
		} else {
			w.Paths = append(w.Paths, undo.PathOf(g.Root))
		}
	}
	return w
}

// Narrow replaces the paths by those of some changes, if these are the whole command with the mark m.
func (w *Written) Narrow(m undo.Mark, parts ...[]undo.Change) {
	var paths []string
	for _, part := range parts {
		for c := range withMoves(part) {
			paths = append(paths, c.Path)
		}
	}
	if paths != nil && m.Begun == 0 {
		w.Paths = paths
	}
}

// withMoves yields each change, and after a move also the change of its old path.
func withMoves(changes []undo.Change) iter.Seq[*undo.Change] {
	return func(yield func(*undo.Change) bool) {
		for i := range changes {
			for c := &changes[i]; c != nil; c = c.MovesFrom {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// countingTime limits the count of followers in a preview.
const countingTime = 3 * time.Second

// DescribeFollowers returns a sentence that says how many programs follow the paths of a deletion. It returns ""
// if there are none, or if the count fails, because that must not prevent the deletion.
func DescribeFollowers(ctx context.Context, c *client.Client, paths []string) string {
	limit := countingTime
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	cover, isExact := watchers.Cover(paths)
	programs, isComplete, err := watchers.Count(ctx, c.Watchers, cover)
	if err != nil || programs == 0 {
		return ""
	}
	text := cli.Plural(programs, "program follows", "programs follow")
	if !isComplete {
		text = "at least " + text
	}
	if !isExact {
		text += " the directories of"
	}
	return text + " the files that would disappear: see doozer watchers " + watchers.CommonPath(cover)
}

// reportFollowers says how many programs follow the files that some changes delete, or move away.
func (cmd *Command) reportFollowers(ctx context.Context, changes []undo.Change) {
	var paths []string
	for c := range withMoves(changes) {
		if !c.Want.Exists() {
			paths = append(paths, c.Path)
		}
	}
	if paths == nil {
		return
	}
	// A reviewer who may only read sees no watchers, and the audit log would record the attempt.
	if denied, _ := findDenied(ctx, cmd.Client, []undo.Change{{Path: paths[0]}}, true); denied != "" {
		return
	}
	if text := DescribeFollowers(ctx, cmd.Client, paths); text != "" {
		cmd.report("%s", text)
	}
}
