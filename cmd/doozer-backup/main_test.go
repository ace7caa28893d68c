package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/scriptcmd"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/testjournal"
)

// awaitLimit is how long a test waits for an expected event.
const awaitLimit = time.Minute

func TestMain(m *testing.M) {
	testscript.Main(testenv.WithoutRaces{Tests: m}, map[string]func(){"doozer-backup": main})
}

// Each script has the journals good and gap (package testjournal) in its folder, and a node of its
// own.
func TestScripts(t *testing.T) {
	public := testenv.PublicDir(t)
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			env.Setenv("PUBLIC", public)
			return setup(env)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"modes": scriptcmd.Modes,
			"fails": fails,
			"flip":  flip,
			"cut":   cut,
			"node":  nodeDo,
		},
	})
}

func setup(env *testscript.Env) error {
	if err := testjournal.MakeAll(env.WorkDir); err != nil {
		return err
	}
	n, addr, end, err := fakenode.Serve()
	if err != nil {
		return err
	}
	env.Defer(end)
	env.Setenv("DOOZER_URI", addr)
	env.Setenv("TZ", "Etc/GMT-2") // two hours ahead of UTC
	env.Values[aNode] = n
	return nil
}

// fails <status> <command...>: the command ends with that exit status, and one line about it that
// ends standard error.
func fails(ts *testscript.TestScript, _ bool, args []string) {
	err := ts.Exec(args[1], args[2:]...)
	var exit *exec.ExitError
	if !errors.As(err, &exit) || strconv.Itoa(exit.ExitCode()) != args[0] {
		ts.Fatalf("%v: got %v, want exit status %s", args[1:], err, args[0])
	}

	told := strings.Split(ts.ReadFile("stderr"), "\n")
	if len(told) < 2 || told[len(told)-1] != "" {
		ts.Fatalf("standard error does not end with a line: %q", told)
	}

	for _, line := range told[:len(told)-1] {
		if !strings.HasPrefix(line, "doozer-backup: ") {
			ts.Fatalf("standard error has the line %q", line)
		}
	}
}

// flip <file> <offset>: damages a byte; an offset below 0 is from the end.
func flip(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	b := []byte(ts.ReadFile(path))
	at, err := strconv.Atoi(args[1])
	ts.Check(err)
	if at < 0 {
		at += len(b)
	}
	b[at] ^= 1
	ts.Check(os.WriteFile(path, b, 0o600))
}

// cut <file> <bytes>: shortens it by so many.
func cut(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	n, err := strconv.ParseInt(args[1], 10, 64)
	ts.Check(err)
	ts.Check(os.Truncate(path, int64(len(ts.ReadFile(path)))-n))
}

// A verb that a signal interrupts ends by it. To stop run with SIGTERM is no failure.
func TestEndBy(t *testing.T) {
	for _, c := range []struct {
		sig          syscall.Signal
		status, want int
		by           os.Signal
	}{
		{syscall.SIGINT, exitInterrupted, 130, syscall.SIGINT},
		{syscall.SIGTERM, exitInterrupted, 143, syscall.SIGTERM},
		{syscall.SIGINT, 0, 130, syscall.SIGINT},
		{syscall.SIGTERM, 0, 0, nil},
		{syscall.SIGINT, exitIO, exitIO, nil},
	} {
		ctx, end := context.WithCancelCause(t.Context())
		end(proc.Interrupted{Signal: c.sig})
		status, by := endBy(ctx, c.status)
		assert.Equal(t, c.want, status)
		assert.Equal(t, c.by, by)
	}
	status, by := endBy(t.Context(), exitInterrupted)
	assert.Equal(t, exitInterrupted, status)
	assert.Equal(t, nil, by)
}

func TestRefusalIsJSONOnRequest(t *testing.T) {
	var out, errs bytes.Buffer
	status := run(t.Context(), []string{"show", "-o", "json", "-d", filepath.Join(t.TempDir(), "none")}, nil, &out, &errs)
	var refusal struct {
		Error  string
		Status int
	}
	assert.Equal(t, nil, json.Unmarshal(errs.Bytes(), &refusal), errs.String())
	assert.Equal(t, []any{exitMissing, exitMissing, ""}, []any{status, refusal.Status, out.String()})
	assert.T(t, strings.Contains(refusal.Error, "none"), refusal.Error)
}
