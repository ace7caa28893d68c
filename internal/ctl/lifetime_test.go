package ctl

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestLifetime(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"for 10m":      10 * time.Minute,
		"for 1s":       time.Second,
		"for 8784h":    MaxLifetime,
		"":             0,
		"for":          0,
		"for ":         0,
		"10m":          0,
		"for 999ms":    0,
		"for 2500000h": MaxSessionLifetime,
		"for 2500001h": 0,
		"for 10m\n":    0,
		"for -1s":      0,
		"SESSION":      0,
	} {
		d, ok := ParseLifetime(text)
		assert.Equal(t, want > 0, ok, text)
		if ok {
			assert.Equal(t, want, d, text)
		}
	}
	assert.Equal(t, "for 10m0s", string(FormatLifetime(10*time.Minute)))
}
