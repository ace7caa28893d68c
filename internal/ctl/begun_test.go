package ctl

import (
	"testing"

	"github.com/bmizerany/assert"
)

// Released nodes read and write these bytes.
func TestBegun(t *testing.T) {
	for text, phase := range map[string]Phase{
		"A B 7":                  PhaseRecorded,
		"A B 7 serving":          PhaseServing,
		"A B 7 serving granting": PhaseGranting,
	} {
		f, ok := ParseBegun([]byte(text))
		assert.Equal(t, []any{Founding{"A", "B", 7, phase}, true}, []any{f, ok})
		assert.Equal(t, text, string(FormatBegun(f)))
	}
	_, ok := ParseBegun([]byte("A B"))
	assert.T(t, !ok, "want no record without a revision")
}
