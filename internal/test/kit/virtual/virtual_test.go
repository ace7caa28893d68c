package virtual

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestEndsJustBeforeLimit(t *testing.T) {
	RunWithin(t, time.Second, func(t *testing.T) {
		time.Sleep(time.Second - 1)
		assert.Equal(t, nil, Context(t).Err())
	})
}

// A test that waits next to heartbeats fails with its name and its stack.
func TestMissedEventReachesLimit(t *testing.T) {
	const inChild = "MISSES_EVENT"
	if os.Getenv(inChild) != "" {
		Run(t, missEvent)
		return
	}

	t.Setenv(inChild, "1")
	out, err := exec.Command(os.Args[0], "-test.run="+t.Name(), "-test.timeout=1m").CombinedOutput()
	assert.T(t, err != nil)
	for _, want := range []string{t.Name() + " has not ended within 1h0m0s of virtual time", "virtual.missEvent("} {
		assert.T(t, strings.Contains(string(out), want), string(out))
	}
}

func missEvent(*testing.T) {
	for {
		time.Sleep(time.Second)
	}
}
