package ctl

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestTokenFloor(t *testing.T) {
	recovered := Fork{From: "B", Last: 50, To: "C", Kind: ForkRecovered}
	forced := []Fork{{From: "A", Last: 30, To: "B", Kind: ForkForced}, recovered}
	for name, c := range map[string]struct {
		line  []Fork
		above string
		want  int64
	}{
		"recovered":         {[]Fork{recovered}, "", 0},
		"not raised yet":    {nil, "200", 0},
		"raised":            {[]Fork{recovered}, "70", 70},
		"forced":            {forced, "", 30},
		"forced and raised": {forced, "70", 70},
		"raised and forced": {forced, "20", 30},
	} {
		assert.Equal(t, c.want, TokenFloor(100, FormatLine(c.line), []byte(c.above)), name)
	}
}
