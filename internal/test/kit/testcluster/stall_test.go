package testcluster

import (
	"io"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// A failure counts while the machine runs, also if the check is slow.
func TestFailureWithoutStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		assert.Equal(t, io.EOF, RepeatIfStalled(func() error {
			calls++
			time.Sleep(10 * time.Second)
			return io.EOF
		}))
		assert.Equal(t, 1, calls)
	})
}

func TestFailureInStall(t *testing.T) {
	calls := 0
	assert.Equal(t, nil, RepeatIfStalled(func() error {
		if calls++; calls > 1 {
			return nil
		}
		assert.Equal(t, nil, exec.Command("sh", "-c", "kill -STOP $PPID; sleep 1; kill -CONT $PPID").Run())
		return io.EOF
	}))
}
