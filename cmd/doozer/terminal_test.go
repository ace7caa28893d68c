package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
)

// lateLoan is a program that runs a command as doozer does, but is late: it lends it the
// terminal when it has stopped already. (Linux only.)
//
//	lateloan <now|asked> <command...>
func lateLoan() {
	ctx, cancel := context.WithTimeout(context.Background(), awaitLimit)
	defer cancel()
	runner := child.NewRunner()
	runner.Starter = lateStarter{runner.Starter}
	ctx, stop := runner.HandleSignals(ctx, true)
	defer stop()

	cmd := exec.CommandContext(ctx, os.Args[2], os.Args[3:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	run := runner.Run
	if os.Args[1] == "now" {
		run = runner.RunGiven
	}
	os.Exit(subcmd.ReportError(os.Stderr, run(ctx, cmd)))
}

// lateStarter returns from Start only when the command has stopped.
type lateStarter struct{ child.Starter }

func (s lateStarter) Start(cmd *exec.Cmd) error {
	if err := s.Starter.Start(cmd); err != nil {
		return err
	}
	for !isStopped(cmd.Process.Pid) {
		time.Sleep(time.Millisecond)
	}
	return nil
}

// isStopped leaves the news of a stop to the program under test.
func isStopped(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(stat), ") T ")
}
