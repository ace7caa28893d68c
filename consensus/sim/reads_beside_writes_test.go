package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestReadsBesideARareWriter: all members read, one writes every 20 ms, and another one now and
// then. No message is lost. So a read waits at most for a write, and then for the answers to a
// question. If a write left a member behind, reads there would wait for the next write or
// heartbeat.
func TestReadsBesideARareWriter(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, members := range []int{3, 4, 5, 7} {
		for rare := 1; rare < members; rare++ {
			t.Run(fmt.Sprintf("%d of %d", rare, members), func(t *testing.T) {
				h := newUneven(t, members, nextDoor)
				h.writeAgain(0, 20*ms)
				h.writeAgain(rare, 333*ms)
				slowest := int64(0)
				for node := range members {
					h.readAgain(node, ms+ms/7, &slowest)
				}
				h.advance(t, 4*time.Second)
				way := nextDoor(0, rare)
				t.Logf("the slowest read takes %s, a way %s", formatTime(slowest), formatTime(way))
				if slowest > 6*way {
					t.Errorf("a read takes %s, and a way %s", formatTime(slowest), formatTime(way))
				}
			})
		}
	}
}

// writeAgain writes at a node again and again, and rests after each write.
func (h *unevenHardware) writeAgain(node int, rest int64) {
	h.c.Write(node, 100, func(int64) {
		h.c.After(rest, func() { h.writeAgain(node, rest) })
	})
}

// readAgain does the same with reads, and records the time of the slowest one.
func (h *unevenHardware) readAgain(node int, rest int64, slowest *int64) {
	begun := h.c.Now()
	h.c.Read(node, func() {
		*slowest = max(*slowest, h.c.Now()-begun)
		h.c.After(rest, func() { h.readAgain(node, rest, slowest) })
	})
}
