package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// An outage loses a release that no disk has. The client repeats the release until a disk has it,
// so the lock is free although its session continues.
func TestUnlockThroughPowerCut(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHosts(t, 3, "-fast-writes")
	id := h.clusterID(t)
	set(t, h.c, "/ctl/lease", client.Missing, "60s") // an outage takes long on a busy machine
	s, err := h.c.NewSession(timed(t))
	assert.Equal(t, nil, err)
	l, err := s.Lock(timed(t), "/lock")
	assert.Equal(t, nil, err)
	h.writeToDisks(t, "/kept", "1")
	h.stopJournals()
	released := make(chan error, 1)
	go func() { released <- l.Unlock(timed(t)) }()
	poll.UntilNil(t, "the nodes have the release", func() error {
		for f, err := range h.c.Walk(timed(t), "/lock/*") {
			return fmt.Errorf("%s is there, %w", f.Path, err)
		}
		return nil
	})

	assert.Equal(t, 0, len(released))
	h.cutPower(0, 1, 2)
	for i := range 3 {
		h.start(i)
	}

	h.continues(t, id)
	h.awaitMember(0)
	assert.Equal(t, nil, <-released)
	other, err := client.Dial(timed(t), h.addrs[0])
	assert.Equal(t, nil, err)
	defer other.Close()

	next, err := other.NewSession(timed(t))
	assert.Equal(t, nil, err)
	began := time.Now()
	again, err := next.Lock(timed(t), "/lock")
	assert.Equal(t, nil, err)
	t.Logf("granted after %v", ms(time.Since(began)))
	assert.T(t, again.Token() > l.Token())
	renewed(t, &node{c: h.c}, s, 1) // which depends on the revision of /ctl/lease
}
