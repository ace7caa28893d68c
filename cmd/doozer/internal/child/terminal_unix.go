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
	file  *os.File     // nil: doozer has none
	own   int          // doozer's process group
	group int          // that of the command
	held  func() error // returns an error if the command must not continue; may be nil
	lent  bool         // the command is to be in the foreground when doozer is

	stops, goesOn chan os.Signal // stops: the command has stopped, or ended. goesOn: doozer continues
	asked         chan os.Signal // doozer received SIGTSTP, which is for the command
	quit, gone    chan struct{}
}

// lendTerminal lends a command the terminal, if doozer is in its foreground. With now it does so at
// once. Other commands have no part of doozer's input, and get the terminal when they ask for it.
// While the command has the terminal, Ctrl-C goes to it. When the command is stopped, so is doozer;
// when doozer continues, so does the command, unless held returns an error.
//
// Without a terminal, SIGTSTP and SIGCONT still reach the command, but doozer continues and keeps
// the lock: it may never be continued by a shell.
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

// takeBack ends the loan when the command has ended. If Ctrl-C or Ctrl-\ ended it, that was meant
// for all that runs in doozer's process group, and for doozer itself: takeBack returns the signal.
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

// handleStop handles the stop of a command by a signal. If the command asked for the terminal, and
// can have it or already has it, it continues. Otherwise a user has stopped it, and doozer stops,
// too.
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
	case <-time.After(time.Second): // the system did not stop it, since no shell could continue it
	case <-t.quit:
	}
	t.resume()
}

// resume continues the command, in the foreground if doozer is there.
func (t *terminal) resume() {
	if t.held != nil && t.held() != nil {
		return // it is about to be ended
	}
	if t.lent {
		t.moveForeground(t.own, t.group)
	}
	_ = syscall.Kill(-t.group, syscall.SIGCONT)
}

// moveForeground puts a process group in the foreground if another one is there, and reports
// whether it did.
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
