package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// The only member hands its slot to a follower, even if that has only just registered.
func TestHandOverToNewFollower(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Drain = 10 * time.Second
		member := start(t, cfg)
		follower := start(t, testConfig(member.Started.Addr))
		poll.Until(t, "the follower has registered", func() bool { return follower.logs.count("msg=registered") > 0 })
		member.kill(t)
		assert.Equal(t, []string{follower.ID}, follower.members())
	})
}
