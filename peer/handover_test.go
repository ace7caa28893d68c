package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// The only member hands its slot to a follower, even if that has only just registered.
func TestHandOverToNewFollower(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Drain = 10 * time.Second
		member := start(t, cfg)
		follower := start(t, testConfig(member.Started.Addr))
		until(t, "the follower has registered", func() bool { return follower.logs.count("msg=registered") > 0 })
		member.kill(t)
		assert.Equal(t, []string{follower.ID}, follower.members())
	})
}
