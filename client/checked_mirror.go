package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/clientlog"
)

// A MirrorCheck parses and checks the files of a mirror. An error or a panic rejects them. A mirror
// makes one call at a time, and applies no changes meanwhile. ctx ends with the mirror.
type MirrorCheck[T any] func(ctx context.Context, files *View) (T, error)

// A CheckedMirror is a [Mirror] that shows and saves only the states that pass its check.
// [Mirror.Rejected] says why a newer one did not.
type CheckedMirror[T any] struct{ *Mirror }

// NewCheckedMirror is [Client.Mirror] with a check. If the first state does not pass, the error is
// a [*RejectedError]. After [Client.WithCopy], the mirror then starts with its copy at once, if that
// passes: see also SavedCopy.AwaitValid.
//
// While a rule forbids the glob, the mirror has no files, and [CheckedMirror.Value] keeps its last result.
func NewCheckedMirror[T any](
	ctx context.Context, c *Client, glob string, check MirrorCheck[T],
) (*CheckedMirror[T], error) {
	m, err := c.startWatchedMirror(ctx, glob, mirrorOptions{check: check.untyped})
	if err != nil {
		return nil, err
	}
	return &CheckedMirror[T]{m}, nil
}

// NewSavedCheckedMirror is [Config.SavedMirror] with a check. To share a connection, pass the result of
// [Client.WithCopy] to [NewCheckedMirror] instead.
func NewSavedCheckedMirror[T any](
	ctx context.Context, cfg Config, uri, glob string, saved SavedCopy, check MirrorCheck[T],
) (*CheckedMirror[T], error) {
	m, err := cfg.startSavedMirror(ctx, uri, glob, saved, mirrorOptions{check: check.untyped})
	if err != nil {
		return nil, err
	}
	return &CheckedMirror[T]{m}, nil
}

// Value returns the result of the check for the latest state that has passed.
func (m *CheckedMirror[T]) Value() T { return m.ValueOf(m.View()) }

// ValueOf returns the result of the check for a view of this mirror.
func (m *CheckedMirror[T]) ValueOf(v *View) T {
	value, _ := v.value.(T) // the assertion fails only if the check returned a nil interface
	return value
}

// RejectedError says that the files of a mirror did not pass its check.
type RejectedError struct {
	Rev int64 // the revision of the rejected files
	Err error // the error that the check returned
}

func (e *RejectedError) Error() string {
	return fmt.Sprintf("the files of revision %d did not pass the check: %v", e.Rev, e.Err)
}

// Unwrap returns the error of the check.
func (e *RejectedError) Unwrap() error { return e.Err }

// Rejected returns a [*RejectedError] if the latest state from a node did not pass the check of a
// [CheckedMirror], and otherwise nil.
func (m *Mirror) Rejected() error { return m.rejectedFrom(0) }

// rejectedFrom is like Rejected, but ignores a rejected state whose revision is below rev.
func (m *Mirror) rejectedFrom(rev int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.rejected == nil || m.rejected.Rev < rev {
		return nil
	}
	return m.rejected
}

// untyped calls the check. A panic becomes an error: the program cannot recover in the mirror's
// goroutine, so one bad file would crash all instances at once.
func (check MirrorCheck[T]) untyped(ctx context.Context, v *View) (_ any, err error) {
	defer func() {
		why := recover()
		if why != nil {
			err = fmt.Errorf("panic: %v", why)
		}
	}()
	return check(ctx, v)
}

// checkView runs the mirror's check on a view that is not published yet. It stores the parsed value in
// the view, or returns the rejection. checkMu is held.
func (m *Mirror) checkView(ctx context.Context, v *View) *RejectedError {
	v.mirror = m
	if m.check == nil {
		return nil
	}
	value, err := m.check(ctx, v)
	if err != nil {
		return &RejectedError{v.rev, err}
	}
	v.value = value
	return nil
}

// losesShownFile reports whether next deletes a file of m.latest that the mirror's readers can currently
// see.
func (m *Mirror) losesShownFile(next *View) bool {
	shown := cmp.Or(m.View(), m.latest)
	return slices.ContainsFunc(next.ChangesSince(m.latest), func(ev Event) bool {
		_, isShown := shown.find(ev.Path)
		return ev.Del && isShown
	})
}

// offerView runs the mirror's check on v, a new view from a node. If v passes, it becomes the view that
// the mirror's readers get.
func (m *Mirror) offerView(ctx context.Context, v *View) {
	m.checkMu.Lock()
	defer m.checkMu.Unlock()
	rejected := m.checkSuccessor(ctx, v)

	m.mu.Lock()
	m.latest, m.behind = v, nil
	m.applyVerdict(v, rejected)
	m.mu.Unlock()
	m.reportVerdict(ctx)
}

// checkAgain repeats the check that has returned last, unless a newer state has been checked meanwhile. It returns
// the view if that passes now, and otherwise nil.
func (m *Mirror) checkAgain(ctx context.Context, last error) *View {
	m.checkMu.Lock()
	defer m.checkMu.Unlock()
	if m.Rejected() != last {
		return nil
	}
	v := new(*m.latest) // a copy, since the goroutine that follows the changes reads m.latest without a lock
	rejected := m.checkSuccessor(ctx, v)

	m.mu.Lock()
	m.applyVerdict(v, rejected)
	m.mu.Unlock()
	if m.reportVerdict(ctx); rejected != nil {
		return nil
	}
	return v
}

// checkSuccessor is checkView for a view from a node. It also makes the view follow the one that is shown, and
// logs what changes for the mirror's readers.
func (m *Mirror) checkSuccessor(ctx context.Context, v *View) *RejectedError {
	rejected, old := m.checkView(ctx, v), m.View()
	switch {
	case old == nil:
	case rejected == nil && !old.saved.IsZero():
		v.asNextOf(old)
		m.client.cfg.Log.Info(clientlog.LeftCopy, "file", m.keeper.file.Name())
	case rejected == nil:
		v.pastRev = max(v.pastRev, old.pastRev) // after checkAgain, old is not m.latest
	case rejected != nil && m.Rejected() == nil && ctx.Err() == nil:
		m.mistakes.warn("a mirror keeps its files", "glob", m.glob, "err", rejected)
	}
	return rejected
}

// applyVerdict shows a view unless it is rejected. mu is held.
func (m *Mirror) applyVerdict(v *View, rejected *RejectedError) {
	if m.rejected = rejected; rejected != nil {
		m.use.note(v, rejected.Err)
	} else {
		m.showView(v)
	}
	m.announceChange()
}
