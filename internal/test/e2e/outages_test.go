package e2e

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A host is lost with its disk in a power cut, and a new one has its address. Its node founds no
// empty cluster, though it starts first, and becomes a member when the others have continued. From
// then on its journal counts for a recovery.
func TestNewHostAfterPowerCut(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHosts(t, 3, "-timeout", shortTimeout)
	id := h.clusterID(t)
	h.cutPower(0, 1, 2)
	assert.Equal(t, nil, os.RemoveAll(h.journal(0)))
	for i := range 3 {
		h.start(i, "-timeout", shortTimeout)
	}
	id = h.continues(t, id)
	h.together()
	h.writeToDisks(t, "/kept", "1")

	h.cutPower(0, 1, 2)
	h.start(0, "-timeout", shortTimeout)
	h.start(1, "-timeout", shortTimeout)
	h.continues(t, id)
}

// The first kinds of outages, under load: see the command chaos.
func TestOutages(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	bin, err := exec.LookPath("doozerd")
	assert.Equal(t, nil, err)
	p := startProgram(t, "chaos", nil, "chaos", "-doozerd", bin, "-recoveries", "3", "-longest", "1s", "-bound",
		patience.String())
	t.Cleanup(func() { // it removes its disks when it is asked to end
		p.Signal(syscall.SIGTERM)
		<-p.Ended()
	})
	status := p.status(t, 4*patience)
	t.Log(p.Stdout.String())
	assert.Equal(t, 0, status)
}
