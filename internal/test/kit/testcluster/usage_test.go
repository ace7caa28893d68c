package testcluster

import (
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

func needsProc(t *testing.T) {
	t.Helper()
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		testenv.SkipWithout(t, "/proc")
	}
}

func TestCPUTime(t *testing.T) {
	needsProc(t)
	before, err := CPUTime(os.Getpid())
	assert.Equal(t, nil, err)
	now := before
	for now == before {
		now, err = CPUTime(os.Getpid())
		assert.Equal(t, nil, err)
	}

	var usage syscall.Rusage
	assert.Equal(t, nil, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	exact := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	assert.T(t, now <= exact && exact < 2*now+100*time.Millisecond, now, exact)
	_, err = CPUTime(-1)
	assert.NotEqual(t, nil, err)
}

func TestChildren(t *testing.T) {
	needsProc(t)
	p := start(t, exec.Command("sleep", "60"))
	assert.T(t, slices.Contains(Children(os.Getpid()), p.Cmd.Process.Pid))
	p.Kill()
	assert.T(t, !slices.Contains(Children(os.Getpid()), p.Cmd.Process.Pid))
}

func TestResidentMemory(t *testing.T) {
	needsProc(t)
	n, err := ResidentMemory(os.Getpid())
	assert.Equal(t, nil, err)
	assert.T(t, n > 1_000_000 && n < 1_000_000_000, n)
	_, err = ResidentMemory(-1)
	assert.NotEqual(t, nil, err)
}
