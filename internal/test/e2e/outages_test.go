package e2e

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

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
