// Suite runs parts of the test suite, which are targets of the Makefile. When a part ends, it prints
// a line, and after a failure also the part's output. At the end it names the tests that were skipped,
// and repeats the lines that say what failed.
//
//	go run ./internal/test/suite -needs race=gcc compile 'lint api &' 'unit race' e2e
//
// Each argument is a stage, which begins when the previous one has ended. The parts of a stage run
// three at a time. So a part with a stage of its own has the machine to itself.
//
// A stage that ends with & runs in the background of the later ones, one part at a time and at the
// lowest priority. It uses the processor while tests wait, so its parts must have no time limits.
//
// A part that needs a program which the machine lacks is skipped, too. With a list, as in
// -needs clients=python3,node, one of the programs is enough.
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
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// partsAtOnce is how many parts run at a time. Much of the suite waits for nodes, so three parts
// use two cores well.
const partsAtOnce = 3

// lowestPriority is the niceness of parts in the background.
const lowestPriority = 19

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

func runSuite(ctx context.Context, out io.Writer, needs map[string]string, stages []string) error {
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
		command: func(ctx context.Context, part string, nice int) *exec.Cmd {
			cmd := exec.CommandContext(ctx, "nice", "-n", strconv.Itoa(nice), "make", "--no-print-directory", part)
			cmd.Env = append(os.Environ(), testenv.SkippedTests+"="+skipped.Name())
			return cmd
		},
	}

	s.runStages(ctx, stages)
	if err := reportSkipped(out, skipped); err != nil {
		return err
	}

	fmt.Fprint(out, s.failures.String())
	fmt.Fprintf(out, "parts: %d passed, %d failed, %d skipped\n", s.passed, s.failed, s.skipped)
	if s.failed > 0 {
		return errors.New("not all parts passed")
	}
	return nil
}

// suite runs parts, and prints how each ended.
type suite struct {
	command      func(ctx context.Context, part string, nice int) *exec.Cmd
	needs        map[string]string // programs, by the part that needs them
	skippedTests string            // the path of the file of skipped tests

	mu       sync.Mutex // guards what follows
	out      io.Writer
	passed   int
	failed   int
	failures strings.Builder // excerpts from the output of failed parts
	skipped  int
}

// runStages runs the stages, and waits for all of them.
func (s *suite) runStages(ctx context.Context, stages []string) {
	var background sync.WaitGroup
	defer background.Wait()
	for _, stage := range stages {
		parts, inBackground := strings.CutSuffix(stage, "&")
		if !inBackground {
			s.runParts(ctx, strings.Fields(parts))
			continue
		}
		background.Go(func() {
			for part := range strings.FieldsSeq(parts) {
				s.runPart(ctx, part, lowestPriority)
			}
		})
	}
}

// runParts runs the parts of a stage, and waits for all of them.
func (s *suite) runParts(ctx context.Context, parts []string) {
	var wg sync.WaitGroup
	defer wg.Wait()
	places := make(chan struct{}, partsAtOnce)
	for _, part := range parts {
		places <- struct{}{}
		wg.Go(func() {
			s.runPart(ctx, part, 0)
			<-places
		})
	}
}

func (s *suite) runPart(ctx context.Context, part string, nice int) {
	if s.skipsPart(part) {
		return
	}
	begin := time.Now()
	cmd := s.command(ctx, part, nice)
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
	s.passed++
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	fmt.Fprintf(s.out, "ok    %-10s %4.0f s  %4.0f s of CPU\n", part, took, cpu.Seconds())
}

// skipsPart reports whether a part is skipped, and notes that. Where nothing may be skipped, the
// part runs, and fails.
func (s *suite) skipsPart(part string) bool {
	need, _, _ := strings.Cut(s.needs[part], " ") // as in CC="gcc -m64"
	if need == "" || os.Getenv(testenv.NoSkip) != "" {
		return false
	}
	programs := strings.Split(need, ",")
	for _, program := range programs {
		if _, err := exec.LookPath(program); err == nil {
			return false
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped++
	fmt.Fprintf(s.out, "skip  %s\n", part)
	if err := testenv.AppendSkipped(s.skippedTests, strings.Join(programs, " or "), "make "+part); err != nil {
		fmt.Fprintln(s.out, err)
	}
	return true
}
