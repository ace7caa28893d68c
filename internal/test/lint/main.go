// Lint runs the checkers for Python, TypeScript, JavaScript, shell and workflows on the files of the
// repository, except those in exempt.txt. Run it at the top of the repository, as `make lint` does.
//
// A checker that is not installed counts as a skipped test, if it has files to check.
package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

//go:embed exempt.txt
var exemptList string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := lintRepository(ctx, os.Stdout, exemptList); err != nil {
		fmt.Fprintln(os.Stderr, "lint:", err)
		os.Exit(1)
	}
}

// lintRepository runs each checker that has files, and prints what they find. exempt has a path in
// each line, or a comment.
func lintRepository(ctx context.Context, out io.Writer, exempt string) error {
	files, err := listNewFiles(ctx, exempt)
	if err != nil {
		return err
	}

	var failures []error
	for _, c := range checkers() {
		paths := c.selectPaths(files)
		if len(paths) == 0 {
			continue
		}
		if missing := c.findMissing(); missing != "" {
			failures = append(failures, skipChecker(out, missing))
			continue
		}
		if findings, err := c.check(ctx, paths); err != nil {
			fmt.Fprint(out, findings)
			failures = append(failures, fmt.Errorf("%s: %w", c.program, err))
		}
	}
	return errors.Join(failures...)
}

// skipChecker notes that a checker is not installed. That is an error where nothing may be skipped.
func skipChecker(out io.Writer, program string) error {
	if os.Getenv(testenv.NoSkip) != "" {
		return fmt.Errorf("%s is not installed (make tools), and %s forbids to skip it", program, testenv.NoSkip)
	}
	fmt.Fprintf(out, "skipped %s, which is not installed (make tools)\n", program)
	if path := os.Getenv(testenv.SkippedTests); path != "" {
		return testenv.AppendSkipped(path, program, "make lint")
	}
	return nil
}

// listNewFiles returns the files that git has or would add, without the exempt ones.
func listNewFiles(ctx context.Context, exempt string) (files []file, err error) {
	isExempt := make(map[string]bool)
	for line := range strings.Lines(exempt) {
		path := strings.TrimSpace(line)
		if path == "" || strings.HasPrefix(path, "#") {
			continue
		}
		if _, err := os.Stat(path); err != nil {
			return nil, fmt.Errorf("change or remove the line in internal/test/lint/exempt.txt: %w", err)
		}
		isExempt[path] = true
	}

	list, err := exec.CommandContext(ctx, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		return nil, fmt.Errorf("git ls-files, which needs a clone: %w", err)
	}
	for path := range strings.SplitSeq(string(list), "\x00") {
		// git also lists links, and files that were deleted since the last commit.
		if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || isExempt[path] {
			continue
		}
		first, err := readFirstLine(path)
		if err != nil {
			return nil, err
		}
		files = append(files, file{path: path, language: languageOf(path, first)})
	}
	return files, nil
}

// readFirstLine returns the first line of a file, or its beginning if the line is long.
func readFirstLine(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	beginning, err := io.ReadAll(io.LimitReader(f, 128))
	line, _, _ := strings.Cut(string(beginning), "\n")
	return line, err
}
