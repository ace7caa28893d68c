//go:build !unix

package child

import (
	"errors"
	"io"
	"os/exec"
)

// watcher does nothing: there are no process groups here.
type watcher struct{}

// UseWatcher does nothing here, so a command outlives a killed doozer.
func (r *Runner) UseWatcher(func(error)) (stop func()) { return func() {} }

func (*watcher) startWatched(cmd *exec.Cmd, start func(*exec.Cmd) error) error { return start(cmd) }

func (*watcher) forgetGroup(*exec.Cmd) {}

// RunWatcher returns an error: no watcher is started here.
func RunWatcher(io.Reader) error { return errors.ErrUnsupported }
