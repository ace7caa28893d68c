package nodesim

import (
	"testing"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A connected majority serves on a slow network, while the other nodes and links stay broken.
func TestRandomLastingFaults(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		mustPass(t, drawLasting(seed), seed)
	})
}
