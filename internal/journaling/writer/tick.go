package writer

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
)

// tickOffset shifts the writer's ticks away from the whole seconds at which the node reads the status
// file. Otherwise the node could read the file while it is overwritten.
const tickOffset = 500 * time.Millisecond

// awaitTick waits for the next multiple of a period, and reports whether ctx lives. Most periodic work
// of the writer uses it, and so shares one wake-up a second.
func awaitTick(ctx context.Context, period time.Duration) bool {
	return wait.Sleep(ctx, wait.UntilTick(time.Now().Add(-tickOffset), period))
}

// idlePace lets periodic work skip the ticks at which its input is unchanged. Other programs can
// change a disk too, so the work is still due after status.IdleSyncEvery.
type idlePace struct {
	input int64
	done  time.Time
}

// isDue reports whether to do the work now. input is a number that changes whenever the work's input
// does.
func (p *idlePace) isDue(input int64) bool {
	now := time.Now()
	if input == p.input && now.Sub(p.done) < status.IdleSyncEvery-tickOffset {
		return false
	}
	p.input, p.done = input, now
	return true
}
