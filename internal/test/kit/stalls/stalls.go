// Package stalls tells a stall of the machine from a node that does not answer, for tests that need
// real time. After a stall, nodes rightly refuse the requests that have expired. Without one, the
// same errors remain failures.
package stalls

import (
	"sync"
	"testing"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// shortest is how long the process has to stand still for a stall.
const shortest = time.Second

// Detector notices when the test's own process stands still.
type Detector struct {
	mu      sync.Mutex
	ran     time.Time // when the process was last seen running
	resumed time.Time // the end of the latest stall
}

// Detect starts a detector that runs until the end of the test.
func Detect(t *testing.T) *Detector {
	d := &Detector{ran: time.Now()}
	var running sync.WaitGroup
	running.Go(func() {
		for wait.Sleep(t.Context(), shortest/10) {
			d.latestStall()
		}
	})
	t.Cleanup(running.Wait)
	return d
}

// StalledSince reports whether a stall has ended after a time.
func (d *Detector) StalledSince(began time.Time) bool { return d.latestStall().After(began) }

// latestStall notes that the process runs, and returns the end of the latest stall.
func (d *Detector) latestStall() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if now.Sub(d.ran) >= shortest {
		d.resumed = now
	}
	d.ran = now
	return d.resumed
}
