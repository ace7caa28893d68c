package access

import (
	"testing"

	"github.com/bmizerany/assert"
)

// A Secret of Kubernetes that was made from a file ends with a line feed.
func TestLineEndAfterSecret(t *testing.T) {
	s, err := Config{RW: "rw", OldRW: "old", Metrics: "metrics"}.New()
	assert.Equal(t, nil, err)
	for secret, want := range map[string]bool{"rw\n": true, "old\r\n": true, "\n": false, "r\n": false, "rw\nx": false} {
		_, ok := s.Identify(nil, []byte(secret))
		assert.Equal(t, want, ok, secret)
	}
	assert.T(t, s.IsOld([]byte("old\n")) && s.IsForMetrics([]byte("metrics\n")))
}
