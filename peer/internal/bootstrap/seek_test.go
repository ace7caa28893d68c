package bootstrap

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
)

// Nodes of which one lacks the secret for reads found no cluster.
func TestFoundWithoutSecretForReads(t *testing.T) {
	secrets := func(ro string) *access.Secrets {
		s, err := access.New("rw", ro)
		assert.Equal(t, nil, err)
		return s
	}
	me := &handshake.Identity{Secrets: secrets("ro")}
	for ro, same := range map[string]bool{"": false, "another": true} {
		other := &handshake.Identity{Secrets: secrets(ro), Stage: proto.Stage_NONE}
		err := checkFounder(me, other.Hello())
		assert.Equal(t, same, err == nil, err)
	}
}
