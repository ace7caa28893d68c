package subcmd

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
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(InterruptionError(ctx)) })
	go func() {
		defer stop()
		w.CloseWithError(copy(w)) // with a nil error, the reader gets io.EOF
	}()
	return r
}

// ReadStdin returns a reader for standard input, which ends with ctx. On a terminal it says that it
// waits for input.
func (inv *Invocation) ReadStdin(ctx context.Context) io.ReadCloser {
	if cli.IsTerminal(inv.In) {
		inv.Report("reading from the terminal, until Ctrl-D")
	}
	return cancelableReader(ctx, func(w io.Writer) error {
		if _, err := io.Copy(w, inv.In); err != nil {
			return fmt.Errorf("standard input: %w", err)
		}
		return nil
	})
}

// OpenFile returns a reader for a file, which ends with ctx. Opening a file can block, too.
func OpenFile(ctx context.Context, name string) io.ReadCloser {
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

// ReadBody reads a value from standard input. It stops one byte beyond the size of a frame. A value that
// is too large causes an error only when it is written.
func (inv *Invocation) ReadBody(ctx context.Context) ([]byte, error) {
	in := inv.ReadStdin(ctx)
	defer in.Close()
	body, err := io.ReadAll(io.LimitReader(in, proto.MaxFrame+1))
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("standard input: %w", err)
	}
	return body, err
}

// Confirm asks a question on the terminal. Unless the answer is yes, it returns an error with the last
// argument as its text, such as "nothing was deleted".
func (inv *Invocation) Confirm(ctx context.Context, question, otherwise string) error {
	if yes, err := cli.Confirm(ctx, inv.In, inv.Errs, question); yes || err != nil {
		return err
	}
	return ExitError{1, errors.New(otherwise)}
}
