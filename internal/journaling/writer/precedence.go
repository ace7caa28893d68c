package writer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

const (
	largeRevision = 16 << 10               // changes
	yieldStep     = 500 * time.Millisecond // enough to commit a revision after its last change
	maxYield      = 5 * time.Second        // for one task, so that large revisions cannot prevent it
)

// precedence pauses snapshots and verification while a large revision arrives, such as the deletion
// of a directory. All durable writes wait for that revision, which needs the processors.
type precedence struct{ until atomic.Pointer[time.Time] }

// noteArriving notes that so many changes of an incomplete revision have arrived.
func (p *precedence) noteArriving(changes int) {
	if changes >= largeRevision {
		until := time.Now().Add(yieldStep)
		p.until.Store(&until)
	}
}

// newYielder returns the function that one background task calls between its steps.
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
