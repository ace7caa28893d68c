package rules

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/evanw/esbuild/pkg/api"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// scriptDrivers starts the programs in testdata with the libraries for Python and TypeScript in a repository. It
// leaves out a language that the machine lacks.
func scriptDrivers(t *testing.T, repository string) map[string]newDriver {
	libraries := require.Value(filepath.Abs(repository + "/client"))(t)
	drivers := make(map[string]newDriver)
	if testenv.HasTool(t, "python3") {
		testenv.TrackFile(t, "testdata/driver.py")
		cmd := exec.Command("python3", "-B", "testdata/driver.py")
		cmd.Env = append(os.Environ(), "PYTHONPATH="+libraries+"/python/src")
		drivers[viaPython] = startScript(t, cmd).newDriver
	}
	if testenv.HasTool(t, "node") {
		testenv.TrackFile(t, "testdata/driver.mjs")
		bundle := filepath.Join(t.TempDir(), "driver.mjs")
		built := api.Build(api.BuildOptions{
			EntryPoints: []string{"testdata/driver.mjs"}, Outfile: bundle, Write: true,
			Bundle: true, Format: api.FormatESModule, Platform: api.PlatformNode,
			Alias: map[string]string{"doozer-client": libraries + "/typescript/src/index.ts"},
		})
		assert.Equal(t, 0, len(built.Errors), built.Errors)
		drivers[viaTypeScript] = startScript(t, exec.Command("node", bundle)).newDriver
	}
	return drivers
}

// A script is a program that makes calls of a library for all trials, at the same time.
//
// It reads a scriptCall from each line of its input, and prints a scriptAnswer for each. A call that opens an
// object, such as a client or a watch, keeps it under the call's id.
type script struct {
	process *testcluster.Process

	mu      sync.Mutex
	input   *json.Encoder
	lastID  int
	waiting map[int]chan scriptAnswer
}

type scriptCall struct {
	ID   int    `json:"id"`
	Op   string `json:"op"`
	On   int    `json:"on"` // the id of an object
	Args any    `json:"args"`
}

type scriptAnswer struct {
	ID      int
	Result  json.RawMessage
	Refusal *refusal
}

func startScript(t *testing.T, cmd *exec.Cmd) *script {
	input := require.Value(cmd.StdinPipe())(t)
	answers, output := io.Pipe()
	cmd.Stdout = output
	s := &script{input: json.NewEncoder(input), waiting: make(map[int]chan scriptAnswer)}
	s.process = require.Value(testcluster.Start(cmd.Args[0], cmd))(t)
	go s.deliver(answers)
	t.Cleanup(func() {
		s.process.Kill()
		output.Close()
		if t.Failed() {
			t.Logf("%s:\n%s", s.process.Name, s.process.Stderr.Tail())
		}
	})
	return s
}

// deliver passes each answer to its call.
func (s *script) deliver(output *io.PipeReader) {
	defer output.Close()
	for answers := json.NewDecoder(output); ; {
		var answer scriptAnswer
		if answers.Decode(&answer) != nil {
			return
		}
		s.mu.Lock()
		s.waiting[answer.ID] <- answer
		delete(s.waiting, answer.ID)
		s.mu.Unlock()
	}
}

// object is a client, watch, mirror, lock, registration or service in a script.
type object struct {
	*script
	ctx context.Context
	id  int
}

// call makes a call on the object, and decodes its result, unless result is nil. It returns the object that the
// call has opened.
func (o object) call(op string, args, result any) (opened object, err error) {
	answered := make(chan scriptAnswer, 1)
	o.mu.Lock()
	o.lastID++
	opened = object{o.script, o.ctx, o.lastID}
	o.waiting[opened.id] = answered
	err = o.input.Encode(scriptCall{opened.id, op, o.id, args})
	o.mu.Unlock()
	if err != nil {
		return opened, err
	}

	select {
	case answer := <-answered:
		if answer.Refusal != nil {
			return opened, answer.Refusal
		}
		return opened, json.Unmarshal(answer.Result, &result)
	case <-o.process.Ended():
		return opened, fmt.Errorf("%s has ended: %s", o.process.Name, o.process.Stderr.Tail())
	case <-o.ctx.Done():
		return opened, fmt.Errorf("%s: %w", op, o.ctx.Err())
	}
}

// ask makes a call that opens no object.
func ask[T any](o object, op string, args any) (result T, err error) {
	_, err = o.call(op, args, &result)
	return result, err
}

func (o object) do(op string, args any) error {
	_, err := o.call(op, args, nil)
	return err
}

func (o object) release() error         { return o.do("release", nil) }
func (o object) endSession() error      { return o.do("endSession", nil) }
func (o object) hasLost() (bool, error) { return ask[bool](o, "hasLost", nil) }
func (o object) stop() error            { return o.do("close", nil) }

func (o object) tend() error {
	isReplaced, err := ask[bool](o, "isReplaced", nil)
	if isReplaced {
		return &refusal{Code: replaced}
	}
	return err
}

// scriptDriver uses a client in a script.
type scriptDriver struct{ db object }

func (s *script) newDriver(ctx context.Context, t *testing.T, l login) driver {
	db := require.Value(object{script: s, ctx: ctx}.call("connect", l, nil))(t)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), *patience)
		defer cancel()
		assert.Equal(t, nil, object{s, ctx, db.id}.stop())
	})
	return scriptDriver{db}
}

func (d scriptDriver) write(w write) error {
	if w.Form == asDir {
		return errUnable
	}
	return d.db.do("write", w)
}

func (d scriptDriver) walk(path string) ([]string, error) { return ask[[]string](d.db, "walk", path) }

func (d scriptDriver) watch(path string, from int64) (func() (event, error), error) {
	w, err := d.db.call("watch", map[string]any{"path": path, "rev": from}, nil)
	return func() (event, error) { return ask[event](w, "next", nil) }, err
}

func (d scriptDriver) mirror(path string) (func() ([]string, error), error) {
	m, err := d.db.call("mirror", path, nil)
	return func() ([]string, error) { return ask[[]string](m, "paths", nil) }, err
}

func (d scriptDriver) lock(path string, lease time.Duration) (holder, error) {
	return d.db.call("lock", map[string]any{"path": path, "lease": lease.Seconds()}, nil)
}

func (d scriptDriver) register(r registration) (server, error) { return d.db.call("register", r, nil) }

func (scriptDriver) drain(proto.DrainRequest) error { return errUnable }

func (d scriptDriver) discover(service string) (func() ([]instance, error), error) {
	s, err := d.db.call("discover", service, nil)
	return func() ([]instance, error) { return ask[[]instance](s, "instances", nil) }, err
}
