package e2e

import (
	"fmt"
	"testing"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The journals of an idle cluster rest, also next to a node of the latest release.
func TestJournalsRest(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	program := released(t)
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

	startNodeOf(t, program, nil, "released", "-a", h.addrs[0])
	poll.UntilNil(t, "the journals rest", func() error {
		before := syncs()
		pause(status.IdleSyncEvery)
		for i, n := range syncs() {
			if n -= before[i]; n > 2 {
				return fmt.Errorf("journal %d has synced %d times", i, n)
			}
		}
		return nil
	})
}
