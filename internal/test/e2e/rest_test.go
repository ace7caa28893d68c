package e2e

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A node of 1.7.0 does not report which revisions its clients have seen, so no journal rests while
// it is there.
func TestJournalsRestOnlyWithoutOldNode(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	program := released(t, release170)
	h := startHosts(t, 3)
	syncs := func() (counts [3]int64) {
		for i := range counts {
			poll.UntilNil(t, "the status is whole", func() error {
				s, err := status.Read(fsenv.OS{}, h.journal(i))
				if err == nil {
					counts[i] = int64(s.Syncs.N())
				}
				return err
			})
		}
		return counts
	}
	awaitJournals := func(rest bool) {
		poll.UntilNil(t, fmt.Sprint("the journals rest: ", rest), func() error {
			before := syncs()
			pause(status.IdleSyncEvery)
			for i, n := range syncs() {
				if n -= before[i]; (n <= 2) != rest {
					return fmt.Errorf("journal %d has synced %d times", i, n)
				}
			}
			return nil
		})
	}

	old := startNodeOf(t, program, nil, "old", "-a", h.addrs[0])
	awaitJournals(false)
	awaitJournals(false) // the start of the node is over
	old.Stop()
	assert.Equal(t, 0, old.status(t, patience))
	awaitJournals(true)
}
