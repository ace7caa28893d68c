//go:build unix

package child

import (
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/sys/proc"
)

// terminal is doozer's terminal, which it lends to a command, as a shell does. The command has a
// process group of its own, so that all of its processes can be ended. Such a group can read from
// the terminal only while it is in the foreground.
type terminal struct {
	file  *os.File     // /dev/tty, or nil if doozer has no terminal
	own   int          // doozer's process group
	group int          // the command's process group
	held  func() error // returns an error if the command must not continue; may be nil
	lent  bool         // the command should get the foreground whenever doozer has it

	stops, goesOn chan os.Signal // stops receives SIGCHLD, and goesOn receives SIGCONT
	asked         chan os.Signal // receives SIGTSTP, which is forwarded to the command
	quit, gone    chan struct{}
}

// lendTerminal makes a command's process group the terminal's foreground group, if doozer is in the
// foreground. It does so at once if now is true, or if doozer cannot detect a stopped command on this
// system (seesStops). Otherwise the command gets the terminal when it tries to use it. While the command
// has the terminal, Ctrl-C goes to it. When the command is suspended, so is doozer; when doozer resumes,
// so does the command, unless held returns an error.
//
// If now && seesStops but there is no terminal, SIGTSTP and SIGCONT still reach the command, but doozer
// keeps running and keeps its lock, because there may be no shell to resume it.
func lendTerminal(group int, now bool, held func() error) (takeBack func(*os.ProcessState) os.Signal) {
	t := &terminal{
		own: syscall.Getpgrp(), group: group, held: held, lent: now || !seesStops,
		stops: make(chan os.Signal, 1), goesOn: make(chan os.Signal, 1), asked: make(chan os.Signal, 1),
		quit: make(chan struct{}), gone: make(chan struct{}),
	}

	if file, err := os.OpenFile("/dev/tty", os.O_RDWR, 0); err == nil {
		t.file = file
		signal.Ignore(syscall.SIGTTOU) // output of doozer in the background must not stop it
		signal.Notify(t.stops, syscall.SIGCHLD)
	}
	if now && seesStops {
		signal.Notify(t.asked, syscall.SIGTSTP)
	}
	signal.Notify(t.goesOn, syscall.SIGCONT)
	go t.relayStops()
	return t.takeBack
}

// takeBack returns the terminal to doozer after the command has exited. If Ctrl-C or Ctrl-\ killed the
// command, the user meant to stop the whole job. So takeBack sends that signal to doozer's own process
// group, and returns it.
func (t *terminal) takeBack(st *os.ProcessState) os.Signal {
	close(t.quit)
	<-t.gone
	signal.Stop(t.asked)
	signal.Stop(t.goesOn)
	if t.file == nil {
		return nil
	}

	had := t.moveForeground(t.group, t.own)
	signal.Stop(t.stops)
	signal.Reset(syscall.SIGTTOU)
	t.file.Close()
	sig, _ := endSignal(st).(syscall.Signal)
	if !had || sig != syscall.SIGINT && sig != syscall.SIGQUIT {
		return nil
	}
	_ = syscall.Kill(0, sig)
	return sig
}

// relayStops stops and continues doozer and its command together.
func (t *terminal) relayStops() {
	defer close(t.gone)
	t.lendAtStart()
	for {
		select {
		case <-t.stops:
			t.handleStop(proc.StoppedBy(t.group))
		case <-t.asked:
			_ = syscall.Kill(-t.group, syscall.SIGTSTP)
		case <-t.goesOn:
			t.resume()
		case <-t.quit:
			return
		}
	}
}

// lendAtStart lends the terminal. If the command, or a process of its group, has been stopped
// because it asked for the terminal, lendAtStart continues it.
func (t *terminal) lendAtStart() {
	if t.file == nil {
		return
	}
	by := proc.StoppedBy(t.group)
	if by == 0 && t.lent {
		t.resume()
	}
	t.handleStop(by)
}

// handleStop reacts to a command that a signal has suspended. If the command tried to use the terminal,
// and can have it, handleStop resumes the command. Otherwise doozer suspends itself too.
func (t *terminal) handleStop(by syscall.Signal) {
	asks := by == syscall.SIGTTIN || by == syscall.SIGTTOU
	switch {
	case by == 0:
	case asks && (t.isForeground(t.group) || t.moveForeground(t.own, t.group)):
		t.lent = true
		t.resume()
	default:
		t.suspend()
	}
}

// suspend stops doozer, after its command, until a signal continues it.
func (t *terminal) suspend() {
	t.moveForeground(t.group, t.own)
	defer stopsProcess(syscall.SIGTSTP)()
	_ = syscall.Kill(0, syscall.SIGTSTP)
	select {
	case <-t.goesOn:
	case <-time.After(time.Second): // the kernel ignored SIGTSTP, since no shell could resume doozer
	case <-t.quit:
	}
	t.resume()
}

// resume continues the command, in the foreground if t.lent is set and doozer is there. It does nothing
// if t.held returns an error.
func (t *terminal) resume() {
	if t.held != nil && t.held() != nil {
		return // the command has lost its lock or session, and is about to be terminated
	}
	if t.lent {
		t.moveForeground(t.own, t.group)
	}
	_ = syscall.Kill(-t.group, syscall.SIGCONT)
}

// moveForeground moves the terminal's foreground from one process group to another, and reports whether
// it did. It does nothing unless the first group is in the foreground.
func (t *terminal) moveForeground(from, to int) bool {
	return t.isForeground(from) && unix.IoctlSetPointerInt(int(t.file.Fd()), unix.TIOCSPGRP, to) == nil
}

// isForeground reports whether a process group is in the foreground.
func (t *terminal) isForeground(group int) bool {
	if t.file == nil {
		return false
	}
	now, err := unix.IoctlGetInt(int(t.file.Fd()), unix.TIOCGPGRP)
	return err == nil && now == group
}
