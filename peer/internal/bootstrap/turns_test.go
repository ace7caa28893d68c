package bootstrap

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

func TestFounderThatCannotFetchLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &seeker{ready: time.Now()}
		losesTurn := func(stage proto.Stage, err error) bool {
			s.me.Store(&handshake.Identity{Stage: stage})
			s.noteFounding(err)
			assert.Equal(t, proto.Stage_NONE, s.me.Load().Stage)
			return s.findings.Founded
		}

		assert.T(t, !losesTurn(proto.Stage_TAKING, io.EOF))
		time.Sleep(recovery.LimitsFor(0).Turn)
		assert.T(t, !losesTurn(proto.Stage_NONE, errMoreOffers))
		assert.T(t, losesTurn(proto.Stage_TAKING, io.EOF))
	})
}
