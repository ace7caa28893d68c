package recovery

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
)

func TestLost(t *testing.T) {
	assert.T(t, !LostIn(treeOf(t)).Has(5))
	lost := LostIn(treeOf(t, ctl.Lost, "10 20\n30 1000\n"))
	for rev, is := range map[int64]bool{
		-1:   false,
		0:    false,
		10:   false,
		11:   true,
		19:   true,
		20:   false,
		30:   false,
		31:   true,
		999:  true,
		1000: false,
	} {
		assert.Equal(t, is, lost.Has(rev), rev)
	}
	assert.Equal(t, 0, len(LostIn(treeOf(t, ctl.Lost, "damaged\n1 x"))))
}
