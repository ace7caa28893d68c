package writer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

const (
	largeRevision = 16 << 10               // the number of changes from which a revision is large
	yieldStep     = 500 * time.Millisecond // the length of a pause, enough to commit a complete revision
	// maxYield limits the total pause of one task, so that large revisions cannot starve it.
	maxYield = 5 * time.Second
)

// precedence pauses snapshots and verification while a large revision arrives, such as the deletion
// of a directory. All durable writes wait for that revision, which needs the processors.
type precedence struct{ until atomic.Pointer[time.Time] }

// noteArriving pauses the background tasks if the revision that is arriving is large. changes is the
// number of its changes so far.
func (p *precedence) noteArriving(changes int) {
	if changes >= largeRevision {
		until := time.Now().Add(yieldStep)
		p.until.Store(&until)
	}
}

// newYielder returns the function that one background task calls between its steps. The function sleeps
// while a large revision arrives.
func (p *precedence) newYielder(ctx context.Context) func() {
	left := maxYield
	var served *time.Time
	return func() {
		for until := p.until.Load(); until != served && left > 0; until = p.until.Load() {
			served = until
			pause := min(time.Until(*until), left)
			if pause > 0 {
				wait.Sleep(ctx, pause)
				left -= pause
			}
		}
	}
}
