package undocmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// source implements undo.Source: it lets package undo read a cluster through a client.
type source struct {
	*client.Client
	progress io.Writer // receives the progress of long reads; may be nil
	isLocal  bool      // read the connected node's own state, even without quorum
}

func (s source) optionsAt(rev int64) []client.ReadOption {
	if s.isLocal {
		return []client.ReadOption{client.Past(rev), client.Local()}
	}
	return []client.ReadOption{client.Past(rev)}
}

// plannerError wraps an error of the client, so that it also matches the equivalent error that package
// undo tests for.
func plannerError(err error) error {
	for refused, kind := range map[error]error{
		client.ErrTooLate: store.ErrTooLate, client.ErrNoEnt: store.ErrNoEnt, client.ErrPermission: rights.ErrDenied,
	} {
		if errors.Is(err, refused) {
			return &refusal{err.Error(), errors.Join(err, kind)}
		}
	}
	return err
}

// RevOf implements undo.Source.
func (s source) RevOf(ctx context.Context, path string, at int64) (int64, error) {
	// Use Get, because Stat would need all files of a directory at once.
	_, rev, err := s.Get(ctx, path, s.optionsAt(at)...)
	switch {
	case errors.Is(err, client.ErrIsDir):
		return store.Dir, nil
	case errors.Is(err, client.ErrNotDir):
		return store.Missing, nil
	}
	return rev, plannerError(err)
}

// Files implements undo.Source.
func (s source) Files(ctx context.Context, glob string, at int64) (undo.Tree, error) {
	files := s.OneFile().Walk(ctx, glob, s.optionsAt(at)...)
	if s.progress != nil {
		files = meterWalk(s.progress, glob, files)
	}
	return collectFiles(files)
}

func collectFiles(files iter.Seq2[client.File, error]) (undo.Tree, error) {
	t := make(undo.Tree)
	for f, err := range files {
		if err != nil {
			return nil, plannerError(err)
		}
		t[f.Path] = undo.File{Value: f.Value, Rev: f.Rev, Created: f.Created, Fields: f.Fields}
	}
	return t, nil
}

// ListsSessions implements undo.Source.
func (s source) ListsSessions(ctx context.Context) bool {
	limited, err := hasRules(ctx, s.Client)
	return err == nil && !limited
}

// LastChange implements undo.Source.
func (s source) LastChange(ctx context.Context, path string) (int64, error) {
	rev, err := s.Client.LastChange(ctx, path)
	return rev, plannerError(err)
}

// historyMargin is the number of revisions to stay above the oldest one in a node's history, because the
// node may drop more between two requests.
const historyMargin = 256

// FirstKept implements undo.Source.
func (s source) FirstKept(ctx context.Context) int64 {
	st, err := s.Status(ctx)
	if err != nil || st.FirstKept <= 1 {
		return 0
	}
	return st.FirstKept + historyMargin
}

// Now implements undo.Source.
func (s source) Now(ctx context.Context) time.Time {
	if st, err := s.Status(ctx); err == nil {
		return st.Time
	}
	return time.Now()
}

// Log implements undo.Source.
func (s source) Log(ctx context.Context, root string, f proto.LogFilter) (*proto.LogPage, error) {
	page, err := s.Client.Log(ctx, root, f)
	return page, plannerError(err)
}

// History implements undo.Source. It has to yield the newest change first, but a watch only reads
// forwards. So it steps back through ever longer spans of revisions, and reverses each span.
func (s source) History(ctx context.Context, glob string, from, upTo int64) iter.Seq2[undo.Event, error] {
	return func(yield func(undo.Event, error) bool) {
		below := upTo + 1 // the changes from this revision on have been yielded
		for end, span := upTo, int64(0); ; span = max(256, span*8) {
			begin := max(from, end-span)
			events, tooLate := s.readEvents(ctx, glob, begin, end)
			err := tooLate
			first, isKnown := client.FirstKept(tooLate)
			if isKnown && first < end {
				// Retry a little after the first kept revision, because the node keeps dropping old changes.
				events, err = s.readEvents(ctx, glob, first+min(historyMargin, (end-first)/16), end)
			}
			for _, ev := range slices.Backward(events) {
				if ev.Rev < below && !yield(ev, nil) {
					return
				}
			}

			err = cmp.Or(err, tooLate)
			if err != nil {
				yield(undo.Event{}, plannerError(err))
			}
			if err != nil || begin == from {
				return
			}
			if len(events) > 0 {
				end, below = events[0].Rev, events[0].Rev
			}
		}
	}
}

// historyTime limits the wait for changes that have already happened.
const historyTime = time.Minute

// readEvents returns the changes that match glob in the revisions [from, upTo], oldest first. Revision
// upTo must have such a change.
func (s source) readEvents(ctx context.Context, glob string, from, upTo int64) ([]undo.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTime)
	defer cancel()
	w, err := s.OneFile().Watch(ctx, glob, from)
	if err != nil {
		return nil, err
	}
	defer w.Close()

	var events []undo.Event
	var fields []byte // the previous event's fields, which the next event shares if they are equal
	for {
		ev, err := w.Next()
		if err != nil {
			return nil, fmt.Errorf("the history of %s: %w", glob, err)
		}
		if !bytes.Equal(fields, ev.Fields) {
			fields = slices.Clone(ev.Fields)
		}
		if len(events) == cap(events) { // append would grow a long list by only a quarter
			events = slices.Grow(events, len(events))
		}
		if ev.Rev <= upTo {
			events = append(events, undo.Event{Path: ev.Path, Rev: ev.Rev, Fields: fields, Del: ev.Del})
		}
		if ev.Rev > upTo || ev.Rev == upTo && !ev.More {
			return events, nil
		}
	}
}

// ReadTree reads the files of root, a path or a glob, at revision rev. A missing root gives an empty
// tree.
func ReadTree(ctx context.Context, c *client.Client, root string, rev int64) (undo.Tree, error) {
	return undo.ReadTree(ctx, source{Client: c}, root, rev)
}
