package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
)

// The kinds of jobs that are whole processes of doozer or etcdctl.
const (
	getCommand      = "doozer get"
	putCommand      = "doozer put"
	lockCommand     = "doozer lock"
	templateCommand = "doozer template -once"
	execCommand     = "doozer exec -once"
	servicesCommand = "doozer services"
)

// holdLock is a script that fails if another holder of the lock has the file $0.
const holdLock = `set -C; : >"$0" && rm "$0" && echo held`

// commandJobs returns each command with a small and a large input.
func commandJobs() []everydayJob {
	const large = 1_000_000
	return []everydayJob{
		{Kind: getCommand, Programs: 1, Files: 1, runs: 11, isSummarized: true},
		{Kind: getCommand, Programs: 1, Files: 1, bytes: large, runs: 7},
		{Kind: putCommand, Programs: 1, runs: 11},
		{Kind: putCommand, Programs: 1, bytes: large, runs: 5},
		{Kind: lockCommand, Programs: 1, runs: 11, isSummarized: true},
		{Kind: lockCommand, Programs: 16, runs: 3},
		{Kind: templateCommand, Programs: 1, Files: 10, runs: 11},
		{Kind: templateCommand, Programs: 1, Files: 10_000, runs: 5},
		{Kind: execCommand, Programs: 1, Files: 10, runs: 11},
		{Kind: execCommand, Programs: 1, Files: 1000, runs: 7},
		{Kind: servicesCommand, Programs: 1, Instances: 10, runs: 11},
		{Kind: servicesCommand, Programs: 1, Instances: 1000, runs: 7},
	}
}

// commandRow is row for a command.
func (j everydayJob) commandRow() string {
	size := countOf(j.Files, "file")
	switch j.Kind {
	case getCommand, putCommand:
		size = strings.Replace(humanize.Bytes(uint64(j.valueBytes())), ".0", "", 1)
	case lockCommand:
		size = fmt.Sprint(j.Programs, " at a time")
	case servicesCommand:
		size = countOf(j.Instances, "instance")
	}
	return "`" + j.Kind + "`, " + size
}

// commandParts returns the commands' part, and words for the table's last line that name the version of
// etcdctl. ours is the cluster of the measured build.
func (b *bench) commandParts(ctx context.Context, ours *system) (parts []everydayPart, method string, err error) {
	if !b.hasOld() {
		out, err := exec.CommandContext(ctx, "etcdctl", "version").Output()
		if err != nil {
			return nil, "", fmt.Errorf("etcdctl: %w; `sudo make tools` installs it", err)
		}
		method = "; etcdctl " + regexp.MustCompile(`\d\S+`).FindString(string(out))
	}
	return []everydayPart{{commandsTitle, func(ctx context.Context, s *system, at everydayTarget) (jobRunner, error) {
		r := &commandRunner{everydayTarget: at, ctx: ctx}
		if s.cluster == nil {
			r.command = at.etcdctlCommand(s.dir)
			return r, nil
		}
		doozerd := b.doozerd
		if s != ours {
			doozerd = b.old.doozerd
		}
		r.command = at.doozerCommand(filepath.Join(filepath.Dir(doozerd), "doozer"), s.dir)
		template := fmt.Appendf(nil, "{{range gets %q}}{{.Path}}\n{{.Value}}\n{{end}}", at.Dir+"/*")
		return r, os.WriteFile(filepath.Join(s.dir, "template"), template, 0o600)
	}}}, method, nil
}

// doozerCommand returns the job's command line. Its files are in dir.
func (at everydayTarget) doozerCommand(program, dir string) []string {
	return slices.Concat([]string{program, "-client-file", at.File}, strings.Fields(at.Kind)[1:], map[string][]string{
		getCommand:      {at.Key},
		putCommand:      {at.Key, "-"},
		lockCommand:     {at.Lock, "sh", "-c", holdLock, filepath.Join(dir, "holder")},
		templateCommand: {filepath.Join(dir, "template"), "-"},
		execCommand:     {at.Dir, "env"},
		servicesCommand: {at.Service},
	}[at.Kind])
}

// etcdctlCommand returns the nearest command line for etcd.
func (at everydayTarget) etcdctlCommand(dir string) []string {
	tls := at.Login.TLS
	command := []string{"etcdctl", "--endpoints", "https://" + at.Addrs[0], "--cacert", tls.CA, "--cert", tls.Cert, "--key", tls.Key}
	return append(command, map[string][]string{
		getCommand:      {"get", "--print-value-only", at.Key},
		putCommand:      {"put", at.Key},
		lockCommand:     {"lock", at.Lock, "--", "sh", "-c", holdLock, filepath.Join(dir, "holder")},
		templateCommand: {"get", "--prefix", at.Dir + "/"},
		execCommand:     {"get", "--prefix", at.Dir + "/"},
		servicesCommand: {"get", "--prefix", at.Service + "/"},
	}[at.Kind]...)
}

// commandRunner starts a process for each program and run.
type commandRunner struct {
	everydayTarget
	ctx     context.Context // ends when the job does
	command []string
	written []byte       // by the latest put
	runs    int          // so far
	cpu     atomic.Int64 // nanoseconds of the ended processes and their children
}

func (r *commandRunner) run() (time.Duration, error) {
	if r.runs++; r.Kind == putCommand {
		r.written = r.fileValue()
		copy(r.written, fmt.Sprint(r.runs))
	}
	outputs, begun := make([][]byte, r.Programs), time.Now()
	err := r.together(r.ctx, func(i int) (err error) {
		outputs[i], err = r.runProcess()
		return err
	})
	took := time.Since(begun)
	if err != nil {
		return 0, err
	}

	text, times := r.fileValue(), r.Files // a put prints no value
	switch r.Kind {
	case lockCommand:
		text, times = []byte("held\n"), r.Programs
	case servicesCommand:
		text, times = []byte(instanceAddress), r.Instances
	}
	return took, expectNumber("results in the output", times, bytes.Count(slices.Concat(outputs...), text))
}

// runProcess runs the command once, and returns its output.
func (r *commandRunner) runProcess() ([]byte, error) {
	cmd, stderr := exec.CommandContext(r.ctx, r.command[0], r.command[1:]...), new(strings.Builder)
	if cmd.Stderr = stderr; r.written != nil {
		cmd.Stdin = bytes.NewReader(r.written)
	}
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", r.command[0], err, stderr)
	}
	r.cpu.Add(int64(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()))
	return out, nil
}

func (r *commandRunner) cpuTime() (time.Duration, error) { return time.Duration(r.cpu.Load()), nil }

// endTurn checks the value of the latest put.
func (r *commandRunner) endTurn() error {
	if r.written == nil {
		return nil
	}
	p, err := r.openProgram(0)
	if err != nil {
		return err
	}
	defer p.Close()
	value, err := p.get(r.ctx, r.Key)
	if err == nil && !bytes.Equal(value, r.written) {
		err = errors.New("the file lacks the value of the latest put")
	}
	return err
}

func (r *commandRunner) close() error { return nil }
