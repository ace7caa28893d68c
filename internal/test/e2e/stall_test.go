package e2e

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/stalls"
)

// expiredInStall reports whether a request has just failed because a stall used up the node's time
// for it: a stall of the machine, or of a watched node. Without one, a request that expires was lost.
func expiredInStall(sent time.Time, err error, watched *stalls.Others) bool {
	gaveUp := errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrReadonly) ||
		errors.Is(err, client.ErrNoQuorum) || errors.Is(err, client.ErrNotDurable)
	return gaveUp && time.Since(sent) >= consensus.DefaultTimeout &&
		(excuses.stalls.StalledSince(sent) || watched != nil && watched.StalledSince(sent))
}

// watchForStalls lets expiredInStall see the stalls of a node that the test never freezes. SELF needs
// no consensus and has a connection of its own, so a node that merely hangs in consensus answers it.
func watchForStalls(t *testing.T, n *node, watched *stalls.Others) {
	t.Helper()
	c, err := n.Node().Dial(timed(t))
	assert.Equal(t, nil, err)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer c.Close()
		watched.Watch(t.Context(), func() { _, _ = c.Self(t.Context()) }) // it fails at once after the node's end
	})
	t.Cleanup(watching.Wait)
}

// stallEffect is how long after a stall requests can still fail, because nodes renew their links.
const stallEffect = 5 * time.Second

// excuseLog has the events after which a node may give up on a request.
type excuseLog struct {
	stalls stalls.Meter
	faults sync.Map // the names of the running tests that have caused one
}

// excuses is shared by all tests, as the machine is.
var excuses excuseLog

// noteFault records that a test causes a fault. That excuses requests for the rest of the test and
// in its subtests, because real processes have no bound on the time of a recovery.
func noteFault(t *testing.T) { excuses.noteFault(t) }

func (e *excuseLog) noteFault(t *testing.T) {
	e.faults.Store(t.Name(), true)
	t.Cleanup(func() { e.faults.Delete(t.Name()) })
}

// find returns why a request with a time limit may have expired, or "". An eighth of the limit is
// enough of a stall, because a request waits for several processes, and the meter sees only one.
func (e *excuseLog) find(t *testing.T, sent time.Time, limit time.Duration) string {
	for name := range e.faults.Range {
		if strings.HasPrefix(t.Name()+"/", name.(string)+"/") {
			return "a fault that the test has caused"
		}
	}
	lost := e.stalls.LostSince(sent.Add(-stallEffect))
	if lost >= limit/8 {
		return "stalls of " + ms(lost).String()
	}
	return ""
}

// requireExcuse fails the test unless a stall or a fault explains why a node gave up on a request.
func requireExcuse(t *testing.T, sent time.Time, limit time.Duration, err error) {
	t.Helper()
	excuse := excuses.find(t, sent, limit)
	if excuse == "" {
		t.Fatalf("a request failed after %v, without a stall or a fault: %v", ms(time.Since(sent)), err)
	}
	t.Logf("repeating a request after %s: %v", excuse, err)
}

func TestFaultExcusesOnlyItsTest(t *testing.T) {
	var e excuseLog
	excused := func(t *testing.T) bool { return e.find(t, time.Now(), time.Second) != "" }
	t.Run("with a fault", func(faulty *testing.T) {
		assert.Equal(faulty, false, excused(faulty))
		e.noteFault(faulty)
		assert.Equal(faulty, true, excused(faulty))
		assert.Equal(faulty, false, excused(t))
		faulty.Run("below", func(t *testing.T) { assert.Equal(t, true, excused(t)) })
	})
}
