package main

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/logqueue"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/peer"
)

// crashVariable makes TestCrashReportIsLast the process that crashes.
const crashVariable = "TEST_CRASH_AT_A_CHANGE"

// crashAtChange logs more than a pipe holds, also during the crash.
func crashAtChange() {
	diesOfPanics()
	queue := logqueue.New(os.Stderr)
	log := logqueue.NewLog(queue, "json", slog.LevelInfo)
	log.Info(strings.Repeat("x", 200_000))
	go func() {
		for range time.Tick(time.Millisecond) {
			log.Info("another goroutine")
		}
	}()
	crashReporter(queue)(&peer.Crash{Panic: "a bug", Rev: 7, Paths: []string{"/app/job"}, Authors: []string{"ann"}})
	panic("a bug")
}

// runCrash runs crashAtChange in a process whose output prepare has set.
func runCrash(t *testing.T, prepare func(*exec.Cmd)) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestCrashReportIsLast$")
	cmd.Env = append(os.Environ(), crashVariable+"=1", "GOTRACEBACK=")
	prepare(cmd)
	err := cmd.Run()
	assert.Equal(t, syscall.SIGABRT, cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(), err)
}

func TestCrashReportIsLast(t *testing.T) {
	if os.Getenv(crashVariable) != "" {
		crashAtChange()
	}
	var out bytes.Buffer
	runCrash(t, func(cmd *exec.Cmd) { cmd.Stderr = &out })
	const want = `"rev":7,"paths":["/app/job"],"more_paths":0,"authors":["ann"]}` + "\n"
	assert.T(t, strings.HasSuffix(out.String(), want), out.String()[max(out.Len()-500, 0):])
}

func TestCrashExitsWithBlockedLog(t *testing.T) {
	testenv.SkipIfShort(t)
	unread, log, err := os.Pipe()
	assert.Equal(t, nil, err)
	defer unread.Close()
	defer log.Close()
	runCrash(t, func(cmd *exec.Cmd) { cmd.Stderr = log })
}
