package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A leader that ignores SIGTERM is cut off. Its command is dead before the next one begins. The
// lock-delay does not cover a holder that is paused, so an overlap during a stall of the machine
// proves nothing, and that run is repeated.
func TestLockDelay(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const maxRuns = 3
	for range maxRuns {
		writes, stalled := replaceCutOffLeader(t)
		if strings.HasSuffix(writes, "old\nnew\n") {
			return
		}
		assert.T(t, stalled, "the leaders have overlapped:", writes)
		t.Log("the leaders have overlapped during a stall")
	}
	t.Fatalf("none of %d runs was conclusive: the leaders have overlapped in each, during a stall", maxRuns)
}

// replaceCutOffLeader returns the lines that the commands of both leaders have written, and whether
// the machine has stalled since the cut.
func replaceCutOffLeader(t *testing.T) (lines string, stalled bool) {
	addr := freeAddr(t)
	link := relay.To(t, addr)
	far := link.Addr()
	startServing(t, "doozerd", nil, "A", "-l", addr, "-advertise", far)
	writes := filepath.Join(t.TempDir(), "writes")
	old := startProgram(t, "doozer", nil, "old", "-a", far, "elect", "-lease", "20", "-grace", "8", "/e", "a",
		"sh", "-c", `trap "" TERM; while echo old >>"$0"; do echo wrote >&2; sleep 0.1; done`, writes)
	old.logged(t, "wrote")
	cutAt := time.Now()
	link.Stall()
	next := startProgram(t, "doozer", nil, "new", "-a", addr, "elect", "-lease", "1m", "/e", "b",
		"sh", "-c", `echo new >>"$0"`, writes)

	assert.Equal(t, 75, old.status(t, 2*patience))
	assert.Equal(t, 0, next.status(t, 2*patience))
	old.logged(t, "the session is in doubt")
	text, err := os.ReadFile(writes)
	assert.Equal(t, nil, err)
	return string(text), excuses.stalls.StalledSince(cutAt)
}
