package peer

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// A session whose program fails together with any one member gets no grace.
func TestFailoverTakesOneLease(t *testing.T) {
	for i := range 6 {
		victim, isSilent := i%3, i >= 3
		t.Run(fmt.Sprint(victim, " silent=", isSilent), func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				nodes, processes := startOnHosts(t, 3)
				other := (victim + 1) % 3
				c := dialFrom(t, processes[other], nodes[other])
				assert.Equal(t, nil, c.Checkin(t.Context(), "living", client.Missing))
				go alive(t.Context(), c, "living")
				assert.Equal(t, nil, c.Checkin(t.Context(), "dead", client.Missing))
				begun := time.Now()
				time.Sleep(2 * time.Second)
				if isSilent {
					processes[victim].SetPaused(true)
					defer processes[victim].SetPaused(false)
				} else {
					nodes[victim].kill(t)
				}

				poll.Until(t, "the session ends", func() bool { return !here(nodes[other], "/ctl/sess/dead") })
				assert.T(t, time.Since(begun) < proto.DefaultLease+time.Second/2, time.Since(begun))
				assert.T(t, here(nodes[other], "/ctl/sess/living"))
			})
		})
	}
}
