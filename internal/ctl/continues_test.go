package ctl

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestContinuesLeadsToOneCluster(t *testing.T) {
	chain := []Lossless{{"A", 10, "B", 100}, {"B", 120, "C", 200}}
	text := FormatContinues(chain)
	assert.Equal(t, "A 10 B 100\nB 120 C 200", string(text))
	assert.Equal(t, chain, ParseContinues(text, "C"))
	assert.Equal(t, chain[:1], ParseContinues(text, "B"))
	assert.Equal(t, 0, len(ParseContinues(text, "D")))
	assert.Equal(t, 0, len(ParseContinues(nil, "")))
	assert.Equal(t, chain[1:], ParseContinues([]byte("A 10 X 100\ndamaged\nB 120 C 200 later words\n"), "C"))
}
