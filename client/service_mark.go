package client

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/ctl"
)

// markInterval is how often a drained registration checks whether its drain mark has expired.
const markInterval = 2 * time.Second

var errMarkChanged = errors.New("the instance was drained, or undrained, during the write")

// markState is what a registration knows about its drain mark: the file below ctl.Drained that takes the
// instance out of rotation. The rules are in internal/meta/services/drain.go.
type markState struct {
	isSet    bool
	wasSet   bool // the mark was set at some time, so a file may exist in ctl.Unhealthy
	isHidden bool // the node refused the latest read of the mark, so isSet may be stale
}

// requiredRev returns the revision for a check that the drain mark is still set, or still missing.
func (m markState) requiredRev() int64 {
	if m.isSet {
		return Clobber
	}
	return Missing
}

// hidesMark reports whether an error can mean that the registration cannot access its drain mark. Not
// every path can have a mark.
func hidesMark(err error) bool { return conn.IsAny(err, ErrBadPath, ErrIsDir, ErrNotDir) }

func (r *Registration) markPath() string { return ctl.Drained + r.paths[listed] }

// readMark updates r.mark, and reports whether the drain mark has appeared or disappeared.
func (r *Registration) readMark(ctx context.Context) (changed bool, err error) {
	_, rev, err := r.client.Get(ctx, r.markPath())
	if r.mark.isHidden = hidesMark(err); r.mark.isHidden {
		return false, nil
	}
	if err != nil || r.mark.isSet == (rev != Missing) {
		return false, err
	}

	r.mark.isSet, r.mark.wasSet = rev != Missing, true
	event := clientlog.Undrained
	if r.mark.isSet {
		event = clientlog.Drained
	}
	r.client.cfg.Log.Info(event, "path", r.paths[listed])
	return true, nil
}

// awaitWork waits until a watched file changes, the registration's value or health changes, or its drain
// mark disappears.
func (r *Registration) awaitWork(ctx context.Context, changed *[places]<-chan struct{}) error {
	var poll <-chan time.Time
	if r.mark.isSet {
		poll = time.Tick(markInterval)
	}
	for {
		select {
		case <-changed[listed]:
		case <-changed[unlisted]:
		case <-r.wished:
		case <-ctx.Done():
		case <-poll:
			if hasEnded, err := r.readMark(ctx); hasEnded || err != nil {
				return err
			}
			continue
		}
		return nil
	}
}
