package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// readLog yields the changes of a root that pass a filter, the newest first. It ends with a
// MissingLogError if the node lacks a part of the requested range.
func readLog(ctx context.Context, src Source, root string, f proto.LogFilter) iter.Seq2[proto.LogEntry, error] {
	return func(yield func(proto.LogEntry, error) bool) {
		selects := MatcherOf(root)
		f.Clients = !ctl.Contains(root)
		for more := f.From <= f.To; more; {
			page, err := src.Log(ctx, root, f)
			if err != nil {
				yield(proto.LogEntry{}, err)
				return
			}
			for _, e := range page.Changes {
				isAboveGaps := page.Missing == nil || page.Lacks > 0 && e.Rev > page.Lacks
				if isAboveGaps && selects(e.Path) && !yield(e, nil) {
					return
				}
			}
			if err := checkComplete(ctx, src, root, page, f); err != nil {
				yield(proto.LogEntry{}, err)
				return
			}
			more, f = page.More, f.After(page)
		}
	}
}

// checkComplete returns a MissingLogError if a page has a gap, or ends the log too early.
func checkComplete(ctx context.Context, src Source, root string, page *proto.LogPage, f proto.LogFilter) error {
	switch {
	case len(page.Missing) > 0:
		return MissingLogError(page.Missing[0])
	case page.First <= 1, !page.Begins.IsZero() && !page.Begins.After(f.Since):
		return nil
	case f.From == 0: // f.Since can be before the cluster's founding, and then nothing is missing
		if isWhole, err := BeginsAtFounding(ctx, src, root, page, f.To); isWhole || err != nil {
			return err
		}
	}
	text := fmt.Sprint("the node has no changes before revision ", page.First)
	if !page.Begins.IsZero() && !f.Since.IsZero() {
		text += ", so the earliest time is " + page.Begins.Add(time.Second).UTC().Format(time.RFC3339) // rounded up
	}
	return MissingLogError(text)
}

// journalDelay is how long after a cluster's founding its journals are expected to have started.
const journalDelay = time.Minute

// BeginsAtFounding reports whether the log, whose oldest page is given, has all changes that a root has
// ever had. A cluster's very first changes are only in the founders' memory, until these nodes restart.
// The journal starts a moment later, which is enough if the root had no files yet. now is a revision in
// the log.
func BeginsAtFounding(ctx context.Context, src Source, root string, page *proto.LogPage, now int64) (bool, error) {
	names, err := src.Files(ctx, ctl.Name, now)
	restored, err2 := src.RevOf(ctx, ctl.Restored, now)
	switch name := names[ctl.Name]; {
	case err != nil || err2 != nil:
		return false, cmp.Or(err, err2)
	case !ctl.HasChangesBefore(page.First, name.Rev, restored):
		return true, nil
	case restored > 0, page.Begins.IsZero(), page.Begins.Sub(origin.Of(name.Fields).Time) > journalDelay:
		return false, nil
	}

	files, err := ReadTree(ctx, src, root, page.First-1)
	if errors.Is(err, store.ErrTooLate) {
		return false, nil
	}
	return len(files) == 0, err
}

// readEvents yields the changes of a root from revision upTo down to revision from. upTo has to have
// a change that matches historyGlob. It continues in the log where the history ends.
func readEvents(ctx context.Context, src Source, root string, from, upTo int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		rest, selects := proto.LogFilter{From: from, To: upTo, Detail: 1}, MatcherOf(root)
		var tooLate error
		for ev, err := range src.History(ctx, historyGlob(root), from, upTo) {
			if errors.Is(err, store.ErrTooLate) {
				tooLate = err
				break
			}
			if (err != nil || selects(ev.Path)) && !yield(ev, err) {
				return
			}
			rest.To = ev.Rev - 1
		}
		if tooLate == nil {
			return
		}

		for e, err := range readLog(ctx, src, root, rest) {
			if errors.As(err, new(MissingLogError)) {
				err = tooLate
			}
			if !yield(eventOf(e), err) {
				return
			}
		}
	}
}

// historyGlob returns a glob that matches all files of a root, whether its path was a file or a
// directory at the time. It can match other files too.
func historyGlob(root string) string { return PathOf(root) + "**" }

// eventOf returns the event of an entry. If the entry was read without LogFilter.Detail, the event's Fields
// have only the time and the author, which is enough to recognize an expiry.
func eventOf(e proto.LogEntry) Event {
	ev := Event{Path: e.Path, Rev: e.Rev, Del: e.Op == "del"}
	if e.Detail == nil {
		ev.Fields = (&origin.Origin{Time: e.Time, Author: e.By}).AppendFields(nil)
	} else {
		ev.Fields = e.Detail.Fields
	}
	return ev
}

// findNewest returns the newest change of a root that passes a filter. Its Rev is 0 if there is none.
func findNewest(ctx context.Context, src Source, root string, f proto.LogFilter) (Event, error) {
	f.Detail = 1
	for e, err := range readLog(ctx, src, root, f) {
		return eventOf(e), err
	}
	return Event{}, nil
}

// findExpired returns the revision of the last write of each expired file among the sorted paths in
// missing. It searches the revisions [from, upTo]. All the files must be missing at revision upTo.
func findExpired(
	ctx context.Context, src Source, root string, missing []string, from, upTo int64,
) (map[string]int64, error) {
	if len(missing) == 0 {
		return nil, nil
	}
	written := make(map[string]int64) // the revision of each file's last write, or 0 if a client has deleted the file
	for e, err := range readLog(ctx, src, root, proto.LogFilter{From: from, To: upTo}) {
		if _, isKnown := written[e.Path]; err == nil && !isKnown && isAmong(missing, e.Path) && !eventOf(e).isExpiry() {
			written[e.Path] = e.Rev
			if e.Op == "del" {
				written[e.Path] = 0
			}
		}
		if err != nil || len(written) == len(missing) {
			return written, err
		}
	}
	return written, nil
}
