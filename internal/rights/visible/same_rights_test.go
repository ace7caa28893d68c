package visible

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// A heartbeat must not move the client's position past a change of the rights. The client would
// continue there if it lost the connection, and never learn of the change.
func TestNoPositionPassesChangedRights(t *testing.T) {
	for _, ruled := range []string{"u", "@g"} {
		w := newWatched(t, "/a/**", ruled)
		assert.Equal(t, nil, w.changes.EndWithRights(w.st, w.st.View().Applied()+1))
		next := func() error {
			_, err := w.changes.Next(nil, 10)
			return err
		}

		w.setRules("write /a/**")
		assert.Equal(t, nil, next())
		assert.T(t, w.changes.Quiet())

		w.setRules("read /a/b")
		assert.T(t, !w.changes.Quiet())
		w.setRules("write /a/**") // a walk may have had the rules in between
		assert.Equal(t, rights.ErrChanged, next())
		assert.T(t, !w.changes.Quiet())
	}
}

// New rules must not thin out the changes that wait to be sent. The client would take the rest for all.
func TestWaitingChangesEndWithRights(t *testing.T) {
	w := newWatched(t, "/a/**", "u")
	w.setRules("read /a/**")
	assert.Equal(t, nil, w.changes.EndWithRights(w.st, w.st.View().Applied()+1))
	for _, path := range []string{"/a/hidden", "/a/b"} {
		w.commit(store.Step{Kind: store.Set, Path: path, Rev: store.Clobber})
	}
	events, err := w.changes.Next(nil, 10)
	assert.Equal(t, nil, err)
	assert.Equal(t, 2, len(events))

	w.setRules("read /a/b")
	_, err = w.changes.Send(events, func(*store.Event) error { return nil })
	assert.Equal(t, rights.ErrChanged, err)
}
