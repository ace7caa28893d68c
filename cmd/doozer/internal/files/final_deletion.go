package files

import (
	"context"
	"time"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/undo"
)

// sizingTime limits the time that warnIfFinal spends on estimating the size of a deletion.
const sizingTime = 5 * time.Second

// warnIfFinal warns if the deletion of dir cannot be undone, because it exceeds the in-memory history of
// a node without a journal. count is the number of files in dir. If the estimate fails, there is no
// warning, because that failure must not prevent the deletion.
func warnIfFinal(ctx context.Context, inv *subcmd.Invocation, dir string, count int) (isFinal bool) {
	limit := sizingTime
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	st, err := inv.Client.Status(ctx)
	exceeds := func(room int64) bool { return deletionExceeds(ctx, inv, dir, room) }
	if err == nil && undo.IsFinalDeletion(st, count, exceeds) {
		inv.Warn("this deletion cannot be undone: it is larger than the history, and the node has no journal. "+
			"doozer export %s <file> saves a copy", dir)
		return true
	}
	return false
}

// deletionExceeds reports whether deleting dir would take more than room bytes of history.
func deletionExceeds(ctx context.Context, inv *subcmd.Invocation, dir string, room int64) bool {
	for f, err := range inv.Client.WalkInfo(ctx, dir+"/**") {
		if err != nil {
			return false
		}
		if room -= undo.DeletionBytes(f.Path, f.Len); room < 0 {
			return true
		}
	}
	return false
}
