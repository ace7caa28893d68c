package render

import (
	"context"
	"errors"
	"strings"

	"github.com/ha/doozer/client"
)

// State is one state of Files. A verb settles it, and the mirror tells the nodes the result: see
// client.Config.ManualConfirm.
type State struct {
	view      *client.View // the latest view of the mirror that has this state
	isSettled bool
	failure   error // why the verb could not apply the state, or nil
}

// State returns the current state of the files, or nil before the first view.
func (l *Files) State() *State { return l.state }

// HasReadEnv reports whether the latest rendering has read a variable that has a value.
func (l *Files) HasReadEnv() bool { return l.hasReadEnv }

// ForOthers returns an error of the latest rendering in the form that other users may see. If the template has read
// a variable, which can be a secret, only the position in the template remains.
func (l *Files) ForOthers(err error) error {
	if !l.hasReadEnv {
		return err
	}
	const hidden = "the rendering has failed; the template reads the environment, so only its own log says why"
	if position, _, ok := strings.Cut(err.Error(), ": executing "); ok && strings.HasPrefix(position, "template: ") {
		return errors.New(position + ": " + hidden)
	}
	return errors.New(hidden)
}

// Settle says that the verb runs the state if failure is nil, and otherwise that it rejects the state. It does
// nothing if s is nil, or if ctx has ended: an interrupted step says nothing about the files.
func (s *State) Settle(ctx context.Context, failure error) {
	if s != nil && ctx.Err() == nil {
		s.isSettled, s.failure = true, failure
		s.extendTo(s.view)
	}
}

// extendTo notes that a view has this state too, and passes the verb's result on to that view.
func (s *State) extendTo(v *client.View) {
	switch s.view = v; {
	case !s.isSettled:
	case s.failure == nil:
		v.Confirm()
	default:
		v.Reject(s.failure)
	}
}
