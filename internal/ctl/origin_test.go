package ctl

import (
	"testing"

	"github.com/bmizerany/assert"
)

// Released nodes read and write these bytes.
func TestOrigin(t *testing.T) {
	assert.Equal(t, "A 7", string(FormatOrigin(Source{"A", 7})))
	assert.Equal(t, Source{"A", 7}, ParseOrigin([]byte("A 7")))
	assert.Equal(t, Source{}, ParseOrigin(nil))
}
