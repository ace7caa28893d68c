package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/version"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/child"
	"github.com/ha/doozer/internal/sys/proc"
)

// The journal of -data-dir is written by doozer-backup. The daemon starts doozer-backup as a child
// process, and stops it last. With -journal-socket it starts no child: doozer-backup runs as a separate
// service, and connects to that socket. The package comment of internal/journaling describes the whole
// path.

// children tracks the child processes of doozerd. main sets it.
var children *proc.Children

// journalWriter has the doozer-backup process that writes this node's journal, and the private socket to
// which that process connects. The zero value, for a node without a journal, does nothing.
type journalWriter struct {
	listener net.Listener      // the private socket, passed on as peer.Config.Private
	child    *child.Supervisor // nil: the daemon starts no child
}

// backupProgram returns how to start doozer-backup, with a limit for its heap.
func backupProgram(heap int64) child.Program {
	return child.Program{Find: findBackup, Env: childEnvironment(heap), Children: children, ExitUsage: cli.ExitUsage}
}

// startJournal starts the doozer-backup that writes the node's journal. With -journal-socket it only
// listens for a separate service, and without -data-dir it does nothing.
func (d *daemon) startJournal(opt *options, program child.Program) (journalWriter, error) {
	dir := d.cfg.Recover
	if dir == "" {
		return journalWriter{}, nil
	}
	if opt.socket != "" {
		l, err := listenPrivate(opt.socket)
		return journalWriter{listener: l}, err
	}

	s := child.Start(child.Config{
		Program:   program,
		Dir:       dir,
		LogLevel:  opt.level,
		LogFormat: opt.logFormat,
		LogFile:   os.Stderr,
		Log:       d.cfg.Log,
		Monitor:   d.journal,
		Waits:     func(whom string) { d.nodeWaits(health.ForOthers(whom)) },
	})
	return journalWriter{listener: s.Listener(), child: s}, nil
}

// await returns when the journal has everything that the previous doozerd process sent to it.
func (w journalWriter) await(ctx context.Context) {
	if w.child != nil {
		w.child.Await(ctx)
	}
}

// stop is called after the node has stopped. It returns when the child process has written everything
// that it received from the node.
func (w journalWriter) stop() {
	switch {
	case w.child != nil:
		w.child.Stop()
	case w.listener != nil:
		w.listener.Close()
	}
}

// findBackup returns the path of doozer-backup.
func findBackup() (string, error) { return findProgram("-data-dir", child.ProgramName) }

// findProgram returns the path of a program that a flag needs: next to this program, or in PATH.
func findProgram(flag, name string) (string, error) {
	own, err := os.Executable()
	if err != nil { // /proc is missing
		own, err = exec.LookPath(os.Args[0])
	}
	if err == nil {
		real, _ := filepath.EvalSymlinks(own) // "" if this program's file has been deleted
		for _, path := range []string{own, cmp.Or(real, own)} {
			path = filepath.Join(filepath.Dir(path), name)
			if _, missing := exec.LookPath(path); missing == nil {
				return path, nil
			}
		}
	}

	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s needs the program %s, which is neither in %s nor in PATH: install it there, "+
			"for instance by `go -C cmd/%[2]s install .` in the source of %[4]s",
			flag, name, filepath.Dir(own), version.Short())
	}
	return path, nil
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
