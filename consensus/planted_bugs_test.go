package consensus

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestPlantedBugsApply fails if a change of this package breaks a planted bug, which quotes lines
// of it. Package consensus/sim/mutants has the test itself.
func TestPlantedBugsApply(t *testing.T) {
	lists, err := filepath.Glob("sim/mutants/bugs/*.txt")
	assert.Equal(t, nil, err)
	for _, list := range lists {
		testenv.TrackFile(t, list)
	}
	out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "./sim/mutants",
		"-run", "^TestMutantsApply$").CombinedOutput()
	if err != nil {
		t.Errorf("go test ./consensus/sim/mutants -run Apply: %v\n%s", err, out)
	}
}
