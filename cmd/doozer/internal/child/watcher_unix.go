//go:build unix

package child

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// watcher is a second process, which kills the process groups of running commands when doozer dies.
// dieWithParent alone reaches only a command's first process, and only until that changes its user.
//
// At each change, doozer writes a line with all groups to a pipe. The kernel closes the pipe when
// doozer dies. A nil watcher does nothing.
type watcher struct {
	starter Starter
	warn    func(error)
	waiting sync.WaitGroup // for the end of process

	mu      sync.Mutex
	groups  []string
	process *os.Process // nil before the first command, and after a failure
	pipe    *os.File
	retired bool // no further process is started
}

// watcherTimeout limits a write to a watcher that has let its pipe fill up. It is then replaced.
const watcherTimeout = time.Second

// UseWatcher ensures that commands end if this process is killed, until stop is called. The program
// has to call RunWatcher if it is started as WatcherName. If that fails, warn gets the reason, and
// commands still run.
func (r *Runner) UseWatcher(warn func(error)) (stop func()) {
	// The kernel ends a container with its process 1.
	r.watcher = &watcher{starter: r.Starter, warn: warn, retired: os.Getpid() == 1}
	return r.watcher.stop
}

// startWatched starts a command, and has its group watched until forgetGroup.
func (w *watcher) startWatched(cmd *exec.Cmd, start func(*exec.Cmd) error) error {
	if w == nil {
		return start(cmd)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ensureProcess()
	err := start(cmd)
	if err == nil {
		w.groups = append(w.groups, strconv.Itoa(cmd.Process.Pid))
		w.sendGroups()
	}
	return err
}

// forgetGroup ends the watch of a command's group, whose number the system may now use again.
func (w *watcher) forgetGroup(cmd *exec.Cmd) {
	if w == nil || cmd.Process == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.groups = slices.DeleteFunc(w.groups, func(group string) bool { return group == strconv.Itoa(cmd.Process.Pid) })
	w.sendGroups()
}

// sendGroups tells the process which groups to kill. mu is held.
func (w *watcher) sendGroups() {
	if w.process == nil {
		return
	}
	_ = w.pipe.SetWriteDeadline(time.Now().Add(watcherTimeout)) // a pipe supports it
	if _, err := fmt.Fprintln(w.pipe, strings.Join(w.groups, " ")); err != nil {
		_ = w.process.Kill() // its successor gets the groups
	}
}

// ensureProcess starts the process, unless it runs. mu is held.
func (w *watcher) ensureProcess() {
	if w.process != nil || w.retired {
		return
	}
	in, out, err := os.Pipe()
	if err != nil {
		w.retire(err)
		return
	}
	defer in.Close()

	cmd := exec.Command(ownProgram())
	cmd.Args, cmd.Env, cmd.Stdin, cmd.Stderr = []string{WatcherName}, []string{"GOMAXPROCS=1"}, in, os.Stderr
	cmd.Stdout = os.Stderr                               // nil would need /dev/null, which a chroot can lack
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals for doozer's group or terminal miss it
	if err := w.starter.Start(cmd); err != nil {
		out.Close()
		w.retire(err)
		return
	}
	w.process, w.pipe = cmd.Process, out
	w.waiting.Go(func() { w.replaceIfKilled(cmd) })
}

// replaceIfKilled waits for the end of the process, and starts another one if a signal ended it.
func (w *watcher) replaceIfKilled(cmd *exec.Cmd) {
	_ = w.starter.Wait(cmd) // ProcessState tells
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pipe.Close()
	w.process = nil
	if st := cmd.ProcessState; st == nil || st.Exited() {
		w.retire(errors.New(st.String()))
	}
	w.ensureProcess()
	w.sendGroups()
}

// retire gives up after a failure. mu is held.
func (w *watcher) retire(why error) {
	w.retired = true
	w.warn(fmt.Errorf("a command can outlive a killed doozer, since %s does not run: %w", WatcherName, why))
}

// stop ends the process, and waits for it, so that it leaves no zombie.
func (w *watcher) stop() {
	w.mu.Lock()
	w.retired = true
	if w.process != nil {
		_ = w.process.Kill() // an error says that it has ended
	}
	w.mu.Unlock()
	w.waiting.Wait()
}

// ownProgram returns the path of this program. That of Linux still works after an upgrade has
// replaced the file.
func ownProgram() string {
	const running = "/proc/self/exe"
	if _, err := os.Stat(running); err == nil {
		return running
	}
	if path, err := os.Executable(); err == nil {
		return path
	}
	return os.Args[0]
}

// RunWatcher is the watcher's process. When its input ends, it kills the groups of the last line,
// and those below them. They get no time to stop, because the lock may be about to pass on.
func RunWatcher(in io.Reader) (err error) {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT) // as systemd sends to a whole service
	leaders, noted := followCommands(in)
	for _, group := range noted.groupsBelow(leaders, readProcesses()) {
		if isWatcher(group) { // of a doozer among the commands: it has its own groups to kill
			continue
		}
		if failure := syscall.Kill(-group, syscall.SIGKILL); failure != nil && failure != syscall.ESRCH {
			err = errors.Join(err, fmt.Errorf("process group %d outlives the killed doozer: %w", group, failure))
		}
	}
	return err
}

// The watcher looks for children often while a command starts, and later rarely.
const (
	firstLook = 10 * time.Millisecond
	laterLook = time.Second
)

// followCommands reads the input to its end. It returns the groups of the last line, and the
// children of their leaders.
func followCommands(in io.Reader) (leaders []int, noted offspring) {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for scanner := bufio.NewScanner(in); scanner.Scan(); {
			lines <- scanner.Text()
		}
	}()

	noted = make(offspring)
	for pause := laterLook; ; noted.noteChildren(leaders) {
		select {
		case <-time.After(pause):
			pause = min(pause+pause/8, laterLook)
		case line, ok := <-lines:
			if !ok {
				return leaders, noted
			}
			if len(leaders) == 0 { // otherwise a health check has begun or ended
				pause = firstLook
			}
			leaders = nil
			for word := range strings.FieldsSeq(line) {
				if group, _ := strconv.Atoi(word); group > 1 { // kill(2) gives the others special meanings
					leaders = append(leaders, group)
				}
			}
		}
	}
}
