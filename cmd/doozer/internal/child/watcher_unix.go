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
// dieWithParent alone reaches only a command's first process, and only until that process changes its
// user.
//
// At each change, doozer writes a line with all groups to a pipe. The kernel closes the pipe when doozer
// dies. A nil watcher does nothing.
type watcher struct {
	starter Starter
	warn    func(error)
	waiting sync.WaitGroup // waits for the watcher process to exit

	mu      sync.Mutex
	groups  []string
	process *os.Process // nil before the first command, and after a failure
	pipe    *os.File
	retired bool // the watcher process must not be started again
}

// watcherTimeout limits a write to the watcher's pipe. A watcher that lets the pipe fill up is killed
// and replaced.
const watcherTimeout = time.Second

// UseWatcher ensures that commands end if this process is killed, until stop is called. The program has
// to call RunWatcher if it is started as WatcherName. If the watcher cannot run, warn gets the reason,
// and commands still run.
func (r *Runner) UseWatcher(warn func(error)) (stop func()) {
	// Process 1 of a container needs no watcher: when it dies, the kernel kills all other processes
	// there.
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

// sendGroups tells the watcher process which groups to kill. mu is held.
func (w *watcher) sendGroups() {
	if w.process == nil {
		return
	}
	_ = w.pipe.SetWriteDeadline(time.Now().Add(watcherTimeout)) // cannot fail: pipes support deadlines
	if _, err := fmt.Fprintln(w.pipe, strings.Join(w.groups, " ")); err != nil {
		_ = w.process.Kill() // replaceIfKilled starts a new watcher, and sends it the groups
	}
}

// ensureProcess starts the watcher process, unless it is running or permanently disabled. The caller
// holds w.mu.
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
	cmd.Stdout = os.Stderr // nil would need /dev/null, which a chroot can lack
	// A new session shields the watcher from signals to doozer's process group or terminal.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := w.starter.Start(cmd); err != nil {
		out.Close()
		w.retire(err)
		return
	}
	w.process, w.pipe = cmd.Process, out
	w.waiting.Go(func() { w.replaceIfKilled(cmd) })
}

// replaceIfKilled waits for the watcher process to exit, and starts a new one if a signal killed it.
func (w *watcher) replaceIfKilled(cmd *exec.Cmd) {
	_ = w.starter.Wait(cmd) // the result is in cmd.ProcessState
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

// retire disables the watcher for good after a failure, and warns the user. mu is held.
func (w *watcher) retire(why error) {
	w.retired = true
	w.warn(fmt.Errorf("if doozer is killed, its command may keep running, since %s does not run: %w", WatcherName, why))
}

// stop kills the watcher process, and waits for it, so that it leaves no zombie.
func (w *watcher) stop() {
	w.mu.Lock()
	w.retired = true
	if w.process != nil {
		_ = w.process.Kill() // an error means that the process has already exited
	}
	w.mu.Unlock()
	w.waiting.Wait()
}

// ownProgram returns the path of this program. On Linux it is /proc/self/exe, which still works after an
// upgrade has replaced the file.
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

// RunWatcher is the main function of the watcher process. When its input ends, doozer has died. It then
// kills the process groups in the last input line, and those of their descendants. They get no grace
// period, because another process may be about to get doozer's lock.
func RunWatcher(in io.Reader) (err error) {
	// Ignore the stop signals that systemd sends to every process of a service.
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT)
	leaders, noted := followCommands(in)
	for _, group := range noted.groupsBelow(leaders, readProcesses()) {
		if isWatcher(group) { // spare the watcher of a nested doozer, which has its own groups to kill
			continue
		}
		if failure := syscall.Kill(-group, syscall.SIGKILL); failure != nil && failure != syscall.ESRCH {
			err = errors.Join(err, fmt.Errorf("doozer was killed, and its command's process group %d cannot be stopped: %w", group, failure))
		}
	}
	return err
}

// The watcher's interval for polling the commands' children is firstLook when a command starts, and
// grows to laterLook.
const (
	firstLook = 10 * time.Millisecond
	laterLook = time.Second
)

// followCommands reads lines from doozer until the input ends. Each line lists the process groups of the
// running commands. It returns the groups of the last line, and the children of their leaders, for which
// it polls meanwhile.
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
			if len(leaders) == 0 { // poll quickly when a first command starts, but not for health checks next to it
				pause = firstLook
			}
			leaders = nil
			for word := range strings.FieldsSeq(line) {
				if group, _ := strconv.Atoi(word); group > 1 { // kill(2) gives 0 and -1 special meanings
					leaders = append(leaders, group)
				}
			}
		}
	}
}
