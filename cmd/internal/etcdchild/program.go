package etcdchild

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"time"

	"github.com/ha/doozer/internal/sys/proc"
)

// Program says how to start doozer-etcd.
type Program struct {
	Find     func() (string, error) // returns the program's path; called before each start
	Env      []string               // the child's environment
	Children *proc.Children         // starts and reaps the child
	LogFile  *os.File               // the child's standard error

	Questions *Questions // the questions for the child; nil if there are none
}

const (
	// endWithin is how long a child may take to exit before it is killed. The child gives its open calls
	// 2 s.
	endWithin   = 5 * time.Second
	checkWithin = 30 * time.Second // the time limit for a child that only checks its settings
	maxReport   = 4 << 20          // the size limit of a report; after a longer one, the child counts as silent
)

// Check returns an error if the program is missing, or refuses the settings.
func (p Program) Check(ctx context.Context, s Settings) error {
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	s.CheckOnly = true
	reported := false
	err := p.Run(ctx, s, func(Report) { reported = true })
	if err == nil && !reported {
		return errors.New(ProgramName + " has ended without an answer: " + sameRelease)
	}
	return err
}

// Run runs the child once, and calls hear with each of its reports about its state. The end of ctx
// asks the child to end. The error says why the child could not start, or has failed.
func (p Program) Run(ctx context.Context, s Settings, hear func(Report)) error {
	path, err := p.Find()
	if err != nil {
		return err
	}

	runtime.LockOSThread() // the child dies with this thread: see dieWithThread
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, path, Arg)
	cmd.SysProcAttr = dieWithThread()
	cmd.Env, cmd.Stderr, cmd.WaitDelay = p.Env, p.LogFile, endWithin
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	cmd.Cancel = stdin.Close
	reports, stdout := io.Pipe()
	cmd.Stdout = stdout
	if err := p.Children.Start(cmd); err != nil {
		return err
	}

	failure := make(chan string)
	go func() { failure <- p.readReports(reports, hear) }()
	running, exited := context.WithCancel(ctx)
	defer exited()
	go func() {
		if lines := json.NewEncoder(stdin); lines.Encode(s) == nil { // otherwise the child has exited, which Wait reports
			p.Questions.passOn(running, lines)
		}
	}()
	err = p.Children.Wait(cmd)
	stdout.Close()
	return explainEnd(err, <-failure)
}

// readReports calls hear for each report without a Failure or an Answer, and returns the Failure of the
// last report.
func (p Program) readReports(r io.Reader, hear func(Report)) (failure string) {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxReport)
	for lines.Scan() {
		var report Report
		if json.Unmarshal(lines.Bytes(), &report) != nil {
			continue
		}
		if report.Answer != nil && p.Questions != nil {
			p.Questions.noteAnswer(report.Answer)
		} else if failure = report.Failure; failure == "" {
			hear(report)
		}
	}
	_, _ = io.Copy(io.Discard, r) // otherwise Wait would not return
	return failure
}

// explainEnd returns why a child has ended, from the result of Wait and the failure that the child has
// reported.
func explainEnd(err error, failure string) error {
	switch {
	case failure != "":
		return errors.New(failure)
	case err != nil:
		return fmt.Errorf("%s has ended: %w", ProgramName, err)
	}
	return nil
}
