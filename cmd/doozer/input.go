package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/proto"
)

// cancelableReader returns a reader for the output of copy. It ends with ctx, even if copy is
// blocked, for example by a terminal. The caller closes it after the last read.
func cancelableReader(ctx context.Context, copy func(w io.Writer) error) io.ReadCloser {
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(interruptionError(ctx)) })
	go func() {
		defer stop()
		w.CloseWithError(copy(w)) // of no error: the end
	}()
	return r
}

// readStdin returns a reader for standard input, which ends with ctx. On a terminal it says that it
// waits for input.
func (inv *invocation) readStdin(ctx context.Context) io.ReadCloser {
	if cli.IsTerminal(inv.in) {
		inv.report("reading from the terminal, until Ctrl-D")
	}
	return cancelableReader(ctx, func(w io.Writer) error {
		if _, err := io.Copy(w, inv.in); err != nil {
			return fmt.Errorf("standard input: %w", err)
		}
		return nil
	})
}

// openFile returns a reader for a file, which ends with ctx. Opening a file can block, too.
func openFile(ctx context.Context, name string) io.ReadCloser {
	return cancelableReader(ctx, func(w io.Writer) error {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.Copy(w, f)
		return err
	})
}

// readBody reads a value from standard input, up to the size of a frame. If the value is too large,
// the node returns the error.
func (inv *invocation) readBody(ctx context.Context) ([]byte, error) {
	in := inv.readStdin(ctx)
	defer in.Close()
	body, err := io.ReadAll(io.LimitReader(in, proto.MaxFrame+1))
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("standard input: %w", err)
	}
	return body, err
}

// confirm asks a question on the terminal. Unless the answer is yes, it returns an error with the
// other text.
func (inv *invocation) confirm(ctx context.Context, question, otherwise string) error {
	if yes, err := cli.Confirm(ctx, inv.in, inv.errs, question); yes || err != nil {
		return err
	}
	return exitError{1, errors.New(otherwise)}
}
