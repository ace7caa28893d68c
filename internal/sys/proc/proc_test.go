package proc

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

// reaper starts only once, also with -count.
var reaper = sync.OnceValue(Reap)

// The reaper of this test waits for all children of the process: no other test may start any
// without it.
func TestReaperLeavesExitStatuses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has orphans that change their parent")
	}
	c := reaper()
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			cmd := exec.Command("sh", "-c", "exit 3")
			assert.Equal(t, nil, c.Start(cmd))
			assert.Equal(t, "exit status 3", c.Wait(cmd).Error())
		})
		all.Go(func() {
			// like an inherited child
			stray, err := os.StartProcess("/bin/sh", []string{"sh", "-c", "exit 4"}, new(os.ProcAttr))
			assert.Equal(t, nil, err)
			for syscall.Kill(stray.Pid, 0) == nil {
				time.Sleep(time.Millisecond)
			}
		})
	}
	all.Wait()
}

func TestNotifyContext(t *testing.T) {
	ctx, stop := NotifyContext(t.Context(), syscall.SIGHUP)
	defer stop()
	assert.Equal(t, nil, syscall.Kill(os.Getpid(), syscall.SIGHUP))
	<-ctx.Done()
	var i Interrupted
	assert.T(t, errors.As(context.Cause(ctx), &i))
	assert.Equal(t, syscall.SIGHUP, i.Signal)
	assert.Equal(t, 129, Status(i.Signal))
}

func TestOutliveSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		begun := time.Now()
		longer, stop := OutliveSignal(ctx, time.Second)
		defer stop()
		<-longer.Done()
		assert.Equal(t, time.Minute+time.Second, time.Since(begun))
	})
}
