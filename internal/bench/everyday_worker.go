package main

import (
	"bufio"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// A worker is a process with all programs of one job at one system, so that its CPU time is theirs. Its
// last argument is an everydayTarget as JSON. It starts the programs, and prints 0. For each line of its
// input it does that request, and prints the milliseconds that this took. At the end of its input it
// closes the programs.
const (
	runRequest     = "run"
	endTurnRequest = "end"
)

// everydayCommand makes this program a worker in Go.
const everydayCommand = "everyday"

// everydayScripts has the workers in Python and TypeScript.
//
//go:embed everyday/programs.py everyday/programs.mjs
var everydayScripts embed.FS

// workerParts returns the part of each language. It installs the scripts and their libraries into dir.
func (b *bench) workerParts(ctx context.Context, dir string, languages []string) (parts []everydayPart, err error) {
	self, selfErr := os.Executable()
	clients, err := filepath.Abs(b.clients)
	if err = errors.Join(selfErr, err); err != nil {
		return nil, err
	}
	dir = filepath.Join(dir, "workers")
	if !slices.Equal(languages, clientLanguages()[:1]) {
		if err := b.installEverydayScripts(ctx, clients, dir); err != nil {
			return nil, err
		}
	}

	commands := map[string][]string{
		"Go":         {self, everydayCommand},
		"Python":     {debianPython, filepath.Join(dir, "everyday/programs.py")},
		"TypeScript": {"node", filepath.Join(dir, "everyday/programs.mjs")},
	}
	env := []string{
		"PYTHONPATH=" + filepath.Join(clients, "python/src"), "PYTHONPYCACHEPREFIX=" + dir,
		"no_grpc_proxy=127.0.0.1", "no_proxy=127.0.0.1",
	}
	for _, language := range languages {
		parts = append(parts, everydayPart{language, func(ctx context.Context, _ *system, at everydayTarget) (jobRunner, error) {
			return startWorker(ctx, commands[language], env, at)
		}})
	}
	return parts, nil
}

// installEverydayScripts writes the scripts into dir, with the libraries for TypeScript.
func (b *bench) installEverydayScripts(ctx context.Context, clients, dir string) error {
	if err := os.CopyFS(dir, everydayScripts); err != nil {
		return err
	}
	if !b.hasOld() {
		if err := errors.Join(checkPythonEtcd(ctx), installNpmEtcd(ctx, filepath.Dir(clients), dir)); err != nil {
			return err
		}
	}
	return installTypeScriptClient(ctx, clients, dir)
}

// worker is the benchmark's end of a worker process.
type worker struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	output *bufio.Reader
	stderr strings.Builder
}

// startWorker returns when the worker's programs are ready. The process ends with ctx at the latest.
func startWorker(ctx context.Context, command, env []string, at everydayTarget) (*worker, error) {
	arg, err := json.Marshal(at)
	if err != nil {
		return nil, err
	}
	w := &worker{cmd: exec.CommandContext(ctx, command[0], slices.Concat(command[1:], []string{string(arg)})...)}
	w.cmd.Env, w.cmd.Stderr = append(os.Environ(), env...), &w.stderr
	if w.input, err = w.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := w.cmd.StdoutPipe()
	if err == nil {
		err = w.cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	w.output = bufio.NewReader(stdout)
	if _, err := readFigure(w.output); err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

// request returns the time that the worker reports. After an error, close returns the worker's reason.
func (w *worker) request(line string) (time.Duration, error) {
	if _, err := fmt.Fprintln(w.input, line); err != nil {
		return 0, err
	}
	millis, err := readFigure(w.output)
	return time.Duration(millis * float64(time.Millisecond)), err
}

func (w *worker) run() (time.Duration, error) { return w.request(runRequest) }

func (w *worker) cpuTime() (time.Duration, error) { return readCPUClock(w.cmd.Process.Pid) }

func (w *worker) endTurn() error {
	_, err := w.request(endTurnRequest)
	return err
}

func (w *worker) close() error {
	if err := errors.Join(w.input.Close(), w.cmd.Wait()); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(w.cmd.Path), err, &w.stderr)
	}
	return nil
}

// runWorker is the worker in Go.
func runWorker(arg string) error {
	var job jobPrograms
	if err := json.Unmarshal([]byte(arg), &job.everydayTarget); err != nil {
		return err
	}
	job.followers = newGroup(context.Background())
	ctx := job.followers.ctx
	run, err := job.start(ctx)
	if err != nil {
		return err
	}

	fmt.Println(0)
	requests := map[string]func(context.Context) error{runRequest: run, endTurnRequest: job.ofTurn.closeAll}
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		begun := time.Now()
		if err := requests[input.Text()](ctx); err != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		fmt.Println(time.Since(begun).Seconds() * 1000)
	}
	return errors.Join(input.Err(), job.lasting.closeAll(context.Background()))
}
