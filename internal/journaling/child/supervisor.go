package child

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// Config is what a Supervisor needs. All fields are required.
type Config struct {
	Program   Program
	Dir       string          // the journal's directory
	LogLevel  slog.Level      // the child's log level
	LogFormat string          // "text" or "json"
	LogFile   *os.File        // receives the child's log
	Log       *slog.Logger    // the node's log
	Monitor   *status.Monitor // receives the reason for which the journal is not written
	Waits     func(string)    // is called with what the node waits for during Await
}

// Supervisor runs the child that writes a node's journal, and restarts that child whenever it ends.
type Supervisor struct {
	cfg      Config
	listener *listener

	settled context.Context // ends when the node need not wait for the child any longer
	settle  context.CancelFunc
	ending  context.Context // ends with the node
	end     context.CancelFunc
	running sync.WaitGroup
}

// Start starts the child, and keeps it running until Stop. It looks for the program before each
// attempt, so an operator can install that later.
func Start(cfg Config) *Supervisor {
	s := &Supervisor{cfg: cfg}
	s.settled, s.settle = context.WithCancel(context.Background())
	s.ending, s.end = context.WithCancel(context.Background())
	s.listener = newListener(s.hear)
	s.running.Go(s.keepChild)
	return s
}

// Listener returns the listener for the child's connections. Stop closes it.
func (s *Supervisor) Listener() net.Listener { return s.listener }

// hear handles a state that the child reports.
func (s *Supervisor) hear(state State, why string) {
	if state == Fails {
		s.cfg.Monitor.SetFailure(why)
	} else {
		s.cfg.Monitor.SetFailure("")
	}
	if state == Follows { // The previous node's child is still writing the state from which this node will start.
		s.cfg.Log.Info("waiting", "for", "its journal: "+why)
		s.cfg.Waits("its journal: " + why)
		return
	}
	s.settle()
}

// Await waits while the previous node's child still writes the journal. It also returns if ctx ends, if
// the new child fails or exits, or if its program is missing.
func (s *Supervisor) Await(ctx context.Context) {
	wait.ForChange(ctx, s.settled.Done(), 0)
}

// Stop returns when the child has written everything that it got from the node, which has ended.
func (s *Supervisor) Stop() {
	s.end()
	late := time.AfterFunc(time.Second, func() {
		s.cfg.Log.Info("waiting until the journal is on disk; a second signal exits at once")
	})
	defer late.Stop()
	s.running.Wait()
	s.listener.Close()
}

// The pause before the child is started again: it doubles while the child lives for less than
// steadyLife.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 10 * time.Second
	steadyLife = time.Minute
)

// keepChild runs the child, and starts it again when it ends before the node.
func (s *Supervisor) keepChild() {
	for pause := firstPause; ; {
		path, found := s.awaitProgram()
		if !found {
			return
		}

		begun := time.Now()
		err := s.runChild(path)
		s.settle()
		if s.ending.Err() != nil {
			if err != nil {
				s.cfg.Log.Error("the journal may lack the latest changes", "program", path, "err", err)
			}
			return
		}
		if time.Since(begun) >= steadyLife {
			pause = firstPause
		}
		s.cfg.Monitor.SetFailure(fmt.Sprintf("%s has ended: %v", ProgramName, err))
		s.cfg.Log.Error("the journal writer has exited; restarting it",
			"program", path, "err", err, "in", pause)
		wait.Sleep(s.ending, pause)
		pause = min(2*pause, lastPause)
	}
}

// programPollInterval is the time between two searches for a program that is missing.
const programPollInterval = time.Second

// awaitProgram waits until doozer-backup is installed, and returns its path, or false if the node ends
// first. The node starts meanwhile, since a separately started writer may write the journal.
func (s *Supervisor) awaitProgram() (path string, found bool) {
	for logged := false; ; {
		path, err := s.cfg.Program.Find()
		if err == nil {
			return path, true
		}
		s.cfg.Monitor.SetFailure(err.Error())
		if !logged && !journal.InUse(s.cfg.Dir) {
			s.cfg.Log.Error("cannot write the journal", "dir", s.cfg.Dir, "err", err)
			logged = true
		}
		s.settle()
		if !wait.Sleep(s.ending, programPollInterval) {
			return "", false
		}
	}
}

// runChild runs the child once. The child ends by itself when the node has ended.
func (s *Supervisor) runChild(path string) error {
	if standIn := s.cfg.Program.StandIn; standIn != nil {
		return standIn.Write(Parent{Life: s.ending, Hear: s.hear, Offer: s.listener.offer})
	}

	link, inherited, err := s.listener.openLink()
	if err != nil {
		return err
	}
	defer link.Close()

	logging := s.cfg.LogLevel.String() + "," + s.cfg.LogFormat
	cmd := exec.Command(path, "run", "-member", "-d", s.cfg.Dir, "-child", logging)
	// Stdin is set only because exec would otherwise open /dev/null, which a container may lack.
	cmd.Stdin, cmd.Stdout, cmd.Stderr = inherited, s.cfg.LogFile, s.cfg.LogFile
	cmd.Env = s.cfg.Program.Env
	cmd.ExtraFiles = []*os.File{inherited}
	err = s.cfg.Program.Children.Start(cmd)
	inherited.Close()
	if err != nil {
		return err
	}
	defer context.AfterFunc(s.ending, func() { link.Close() })()

	err = s.cfg.Program.Children.Wait(cmd)
	if s.cfg.Program.isOtherRelease(err) {
		return fmt.Errorf("%w: it has to be of the same release as doozerd", err)
	}
	return err
}
