package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/cmd/internal/childlink"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// The journal of -recover is written by doozer-backup. The daemon starts that as a child, and stops
// it last. With -journal-socket it starts none: the journal is a service of its own, and connects
// to that socket.

// backupProgram is the name of the tool that writes the journal.
const backupProgram = "doozer-backup"

// children are the processes that this one starts. main sets it.
var children *proc.Children

// journalWriter is the tool that writes the journal of this node, and the private socket for it.
// For a node without a journal it does nothing.
type journalWriter struct {
	listener net.Listener // for peer.Config.Private
	log      *slog.Logger
	state    *status.Monitor

	node      *childlink.Node // nil: the daemon starts no child
	args, env []string        // of the child
	program   string
	settled   context.Context // ends when the node need not wait for the child any longer
	settle    context.CancelFunc
	waits     func(why string)

	ending  context.Context // ends with the node
	end     context.CancelFunc
	running sync.WaitGroup
}

// startJournal begins to write the journal of the node, with a program that has this environment.
func (d *daemon) startJournal(opt *options, env []string) (w *journalWriter, err error) {
	dir := d.cfg.Recover
	w = &journalWriter{log: d.cfg.Log, state: d.journal, waits: d.nodeWaits, env: env}
	w.ending, w.end = context.WithCancel(context.Background())
	if dir == "" {
		return w, nil
	}
	if opt.socket != "" {
		w.listener, err = listenPrivate(opt.socket)
		return w, err
	}

	if w.program, err = findBackup(); err != nil {
		w.state.SetFailure(err.Error())
		if !journal.InUse(dir) { // else the missing program is not needed
			w.log.Error("cannot write the journal", "dir", dir, "err", err)
		}
		return w, nil
	}

	w.settled, w.settle = context.WithCancel(context.Background())
	w.node = childlink.Listen(w.hear)
	w.listener = w.node
	w.args = []string{"run", "-member", "-d", dir, "-child", opt.level.String() + "," + opt.logFormat}
	w.running.Go(w.keepChild)
	return w, nil
}

// findBackup returns the path of doozer-backup: next to this program, or in PATH.
func findBackup() (string, error) {
	own, err := os.Executable()
	if err == nil {
		real, err := filepath.EvalSymlinks(own)
		for _, path := range []string{own, real} {
			path = filepath.Join(filepath.Dir(path), backupProgram)
			if _, missing := exec.LookPath(path); err == nil && missing == nil {
				return path, nil
			}
		}
	}

	path, err := exec.LookPath(backupProgram)
	if err != nil {
		return "", fmt.Errorf("-recover needs the program %s, which is neither in %s nor in PATH: install it there",
			backupProgram, filepath.Dir(own))
	}
	return path, nil
}

// hear takes a message of the child.
func (w *journalWriter) hear(state childlink.State, why string) {
	if state == childlink.Fails {
		w.state.SetFailure(why)
	} else {
		w.state.SetFailure("")
	}
	if state == childlink.Follows { // it will write more of the state from which this node begins
		w.log.Info("waiting", "for", "its journal: "+why)
		w.waits("its journal: " + why)
		return
	}
	w.settle()
}

// await returns when the journal has everything that the node before this one has sent to it.
func (w *journalWriter) await(ctx context.Context) {
	if w.node != nil {
		wait.ForChange(ctx, w.settled.Done(), 0)
	}
}

// stop returns when the child has written everything that it got from the node, which has ended.
func (w *journalWriter) stop() {
	w.end()
	late := time.AfterFunc(time.Second, func() {
		w.log.Info("waiting until the journal is on disk; a second signal ends this program at once")
	})
	defer late.Stop()
	w.running.Wait()
	if w.listener != nil {
		w.listener.Close()
	}
}

// The pause before the child is started again: it doubles while the child lives for less than
// steadyLife.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 10 * time.Second
	steadyLife = time.Minute
)

// keepChild runs the child, and starts it again when it ends before the node.
func (w *journalWriter) keepChild() {
	for pause := firstPause; ; {
		begun := time.Now()
		err := w.runChild()
		w.settle()
		if w.ending.Err() != nil {
			if err != nil {
				w.log.Error("the journal may lack the latest changes", "program", w.program, "err", err)
			}
			return
		}
		if time.Since(begun) >= steadyLife {
			pause = firstPause
		}
		w.state.SetFailure(fmt.Sprintf("%s has ended: %v", backupProgram, err))
		w.log.Error("the program that writes the journal has ended; starting it again",
			"program", w.program, "err", err, "in", pause)
		wait.Sleep(w.ending, pause)
		pause = min(2*pause, lastPause)
	}
}

// runChild runs the child once. The child ends by itself when the node has ended.
func (w *journalWriter) runChild() error {
	link, inherited, err := w.node.Open()
	if err != nil {
		return err
	}
	defer link.Close()

	cmd := exec.Command(w.program, w.args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = inherited, os.Stderr, os.Stderr // a container may have no /dev/null
	cmd.Env, cmd.ExtraFiles = w.env, []*os.File{inherited}
	err = children.Start(cmd)
	inherited.Close()
	if err != nil {
		return err
	}
	defer context.AfterFunc(w.ending, func() { link.Close() })()

	err = children.Wait(cmd)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == cli.ExitUsage {
		return fmt.Errorf("%w: it has to be of the same release as doozerd", err)
	}
	return err
}

// childEnvironment returns the environment without the variables that are for the node alone: its
// secrets, its service manager, and the limit of its heap. The child has a limit of its own.
func childEnvironment(heap int64) []string {
	own := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return strings.HasPrefix(name, "DOOZER") || strings.HasPrefix(name, "WATCHDOG_") || name == "NOTIFY_SOCKET" ||
			name == goLimit
	})
	return append(own, fmt.Sprintf("%s=%d", goLimit, heap))
}

// listenPrivate listens at a socket that only this user can reach. It replaces the socket of a node
// that was killed.
func listenPrivate(path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		conn, err := net.Dial("unix", path)
		if err == nil {
			conn.Close()
			return nil, fmt.Errorf("-journal-socket: another node uses %s", path)
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			_ = os.Remove(path) // if this fails, Listen says why
		}
	}

	mask := syscall.Umask(0o177)
	l, err := net.Listen("unix", path)
	syscall.Umask(mask)
	if err != nil {
		return nil, fmt.Errorf("-journal-socket: %w", err)
	}
	return l, nil
}
