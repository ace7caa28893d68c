package e2e

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/sys/wait"
)

// stallDetector notices when the test's own process stands still for a second or more. So a test
// can tell a stall of the machine from a node that does not answer.
type stallDetector struct {
	mu      sync.Mutex
	ran     time.Time // when the process was last seen running
	resumed time.Time // the end of the latest stall
}

// detectStalls starts a detector that runs until the end of the test.
func detectStalls(t *testing.T) *stallDetector {
	d := &stallDetector{ran: time.Now()}
	var running sync.WaitGroup
	running.Go(func() {
		for wait.Sleep(t.Context(), 100*time.Millisecond) {
			d.latestStall()
		}
	})
	t.Cleanup(running.Wait)
	return d
}

// latestStall notes that the process runs, and returns the end of the latest stall.
func (d *stallDetector) latestStall() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if now.Sub(d.ran) >= time.Second {
		d.resumed = now
	}
	d.ran = now
	return d.resumed
}

// stalledSince reports whether the machine has stalled after a time.
func (d *stallDetector) stalledSince(began time.Time) bool { return d.latestStall().After(began) }

// expiredInStall reports whether a request has just failed because a stall used up the node's time
// for it. Without a stall, a request that expires was lost.
func (d *stallDetector) expiredInStall(sent time.Time, err error) bool {
	gaveUp := errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrReadonly) ||
		errors.Is(err, client.ErrNoQuorum) || errors.Is(err, client.ErrNotDurable)
	return gaveUp && time.Since(sent) >= consensus.DefaultTimeout && d.stalledSince(sent)
}

func TestExpiredInStall(t *testing.T) {
	t.Parallel()
	ago := func(seconds int) time.Time { return time.Now().Add(-time.Duration(seconds) * time.Second) }
	stalled := &stallDetector{ran: ago(5)}
	assert.Tf(t, stalled.expiredInStall(ago(6), client.ErrOutcomeUnknown), "a stall excuses an expired write")
	assert.Tf(t, !stalled.expiredInStall(ago(6), client.ErrPermission), "a stall excuses no other error")
	assert.Tf(t, !stalled.expiredInStall(ago(-60), client.ErrNoQuorum), "a stall excuses no early refusal")
	earlier := &stallDetector{ran: ago(-60), resumed: ago(7)}
	assert.Tf(t, !earlier.expiredInStall(ago(6), client.ErrNoQuorum), "an earlier stall excuses nothing")
}
