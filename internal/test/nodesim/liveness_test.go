package nodesim

import (
	"testing"

	"github.com/ha/doozer/internal/test/kit/modeltest"
)

// A connected majority serves on a slow network, while the other nodes and links stay broken.
func TestRandomLastingFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("it tries fresh seeds")
	}
	modeltest.Run(t, 0, func(t *testing.T, seed uint64) {
		mustPass(t, drawLasting(seed), seed)
	})
}
