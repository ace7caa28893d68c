// Suite runs parts of the test suite, which are targets of the Makefile: first one alone, and
// then three at a time. It prints a line for each part that passes, and the output of each part
// that fails. At the end it names the tests that were skipped, and repeats the lines that say what
// failed.
//
//	go run ./internal/test/suite -needs race=gcc lint e2e unit race
//
// The first part compiles what the others need. If they began together, each would compile the same
// packages.
//
// A part that needs a program which the machine lacks is skipped, too.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// partsAtOnce is how many parts run at a time. Much of the suite waits for nodes, so three parts
// use two cores well.
const partsAtOnce = 3

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	needs := make(map[string]string)
	flag.Func("needs", "a `part=program` without which the part is skipped; may be repeated", func(need string) error {
		part, program, ok := strings.Cut(need, "=")
		if !ok {
			return errors.New("write it as in race=gcc")
		}
		needs[part] = program
		return nil
	})

	flag.Parse()
	if err := runSuite(ctx, os.Stdout, needs, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func runSuite(ctx context.Context, out io.Writer, needs map[string]string, parts []string) error {
	skipped, err := os.CreateTemp("", "skipped-tests-")
	if err != nil {
		return err
	}
	defer os.Remove(skipped.Name())
	defer skipped.Close()

	s := &suite{
		out:          out,
		needs:        needs,
		skippedTests: skipped.Name(),
		command: func(ctx context.Context, part string) *exec.Cmd {
			cmd := exec.CommandContext(ctx, "make", "--no-print-directory", part)
			cmd.Env = append(os.Environ(), testenv.SkippedTests+"="+skipped.Name())
			return cmd
		},
	}

	s.runParts(ctx, parts)
	if err := reportSkipped(out, skipped); err != nil {
		return err
	}

	fmt.Fprint(out, s.failures.String())
	fmt.Fprintf(out, "parts: %d passed, %d failed, %d skipped\n", len(parts)-s.failed-s.skipped, s.failed, s.skipped)
	if s.failed > 0 {
		return errors.New("not all parts passed")
	}
	return nil
}

// suite runs parts, and prints how each ended.
type suite struct {
	command      func(ctx context.Context, part string) *exec.Cmd
	needs        map[string]string // programs, by the part that needs them
	skippedTests string            // the path of the file of skipped tests

	mu       sync.Mutex // guards what follows
	out      io.Writer
	failed   int
	failures strings.Builder // excerpts from the output of failed parts
	skipped  int
}

func (s *suite) runParts(ctx context.Context, parts []string) {
	if len(parts) == 0 {
		return
	}
	s.runPart(ctx, parts[0])

	var wg sync.WaitGroup
	defer wg.Wait()
	places := make(chan struct{}, partsAtOnce)
	for _, part := range parts[1:] {
		places <- struct{}{}
		wg.Go(func() {
			s.runPart(ctx, part)
			<-places
		})
	}
}

func (s *suite) runPart(ctx context.Context, part string) {
	if s.skipsPart(part) {
		return
	}
	begin := time.Now()
	cmd := s.command(ctx, part)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // make ends its commands
	output, err := cmd.CombinedOutput()
	took := time.Since(begin).Seconds()

	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.failed++
		output = passedPackage.ReplaceAll(output, nil)
		fmt.Fprintf(s.out, "FAIL  %-10s %4.0f s  %v\n%s", part, took, err, output)
		fmt.Fprintf(&s.failures, "\nFailures of %s:\n%s\n", part, excerptFailures(string(output)))
		return
	}
	fmt.Fprintf(s.out, "ok    %-10s %4.0f s\n", part, took)
}

// skipsPart reports whether a part is skipped, and notes that. Where nothing may be skipped, the
// part runs, and fails.
func (s *suite) skipsPart(part string) bool {
	program, _, _ := strings.Cut(s.needs[part], " ") // as in CC="gcc -m64"
	if program == "" || os.Getenv(testenv.NoSkip) != "" {
		return false
	}
	if _, err := exec.LookPath(program); err == nil {
		return false
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped++
	fmt.Fprintf(s.out, "skip  %s\n", part)
	if err := testenv.AppendSkipped(s.skippedTests, program, "make "+part); err != nil {
		fmt.Fprintln(s.out, err)
	}
	return true
}
