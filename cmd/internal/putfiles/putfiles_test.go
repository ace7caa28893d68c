package putfiles

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/fakenode"
)

// "doozer-backup import -force" does not read the cluster first, so the writer compares the TTLs.
func TestForceRewritesEqualValueOnlyForAnotherTTL(t *testing.T) {
	_, addr, end, err := fakenode.Serve()
	assert.Equal(t, nil, err)
	defer end()
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	w := Writer{Client: c, Force: true}
	for _, ttl := range []time.Duration{0, time.Hour, time.Minute, 0} {
		for _, want := range []Outcome{Written, Already} {
			got := w.put(t.Context(), &File{Path: "/a", Value: []byte("x"), Lifetime: ttl})
			assert.Equal(t, want, got.Outcome, ttl, got.Err)
		}
	}
}
