package main

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// childVariable has this test program act as doozerd: "panic" or "serve".
const childVariable = "CHILD_OF_TEST"

// A service manager can tell a node that panicked, or that it killed because it hung, from one with
// wrong settings (status 2).
func TestDeathsDifferFromWrongSettings(t *testing.T) {
	testenv.SkipIfRace(t) // with the detector, the dump of the stacks can end in SIGSEGV
	switch os.Getenv(childVariable) {
	case "panic":
		diesOfPanics()
		go panic("on purpose")
		select {}
	case "serve":
		os.Args = []string{"doozerd", "-l", "127.0.0.1:0", "-w", "false"}
		main()
	}
	for _, death := range []string{"panic", "serve"} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), childVariable+"="+death, "GOTRACEBACK=")
		p, err := testcluster.Start(death, cmd)
		assert.Equal(t, nil, err)
		if _, err := p.AwaitNode(t.Context()); err == nil {
			p.Signal(syscall.SIGABRT) // as systemd does when the watchdog hears nothing
		}
		<-p.Ended()
		state, ok := cmd.ProcessState.Sys().(syscall.WaitStatus)
		assert.T(t, ok && state.Signaled() && state.Signal() == syscall.SIGABRT, death, cmd.ProcessState)
	}
}
