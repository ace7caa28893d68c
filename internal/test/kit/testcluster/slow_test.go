package testcluster

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// isStopped reports whether a signal has stopped a process.
func isStopped(t *testing.T, p *Process) bool {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Cmd.Process.Pid))
	assert.Equal(t, nil, err)
	return bytes.HasPrefix(stat[bytes.LastIndexByte(stat, ')')+1:], []byte(" T"))
}

func TestSlowDown(t *testing.T) {
	needsProc(t)
	p := start(t, exec.Command("sleep", "600"))
	end := p.SlowDown(Slowness{Stopped: 5 * time.Millisecond, Running: 5 * time.Millisecond})
	for range 3 {
		assert.Equal(t, nil, p.Await(limited(t), "it stops", func() bool { return isStopped(t, p) }))
		assert.Equal(t, nil, p.Await(limited(t), "it continues", func() bool { return !isStopped(t, p) }))
	}
	end()
	end()
	assert.Equal(t, nil, p.Await(limited(t), "it runs", func() bool { return !isStopped(t, p) }))
	p.Stop()
	assert.Equal(t, syscall.SIGTERM, p.Cmd.ProcessState.Sys().(syscall.WaitStatus).Signal())
}

// A slow process can end, and SlowDown ends with it.
func TestSlowDownUntilEnd(t *testing.T) {
	p := start(t, exec.Command("sleep", "600"))
	end := p.SlowDown(Slowness{Stopped: time.Millisecond, Running: time.Millisecond})
	p.Kill()
	end()
	assert.T(t, !p.Alive())
}
