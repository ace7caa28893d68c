package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
)

// Confirm asks a question on a terminal, and reports whether the answer is yes. If ctx ends first, a
// goroutine remains blocked reading from in, so the program must then exit.
func Confirm(ctx context.Context, in io.Reader, out io.Writer, question string) (bool, error) {
	fmt.Fprintf(out, "%s [y/N] ", question)
	var answer string
	read := make(chan error, 1)
	go func() {
		var err error
		answer, err = bufio.NewReader(in).ReadString('\n')
		read <- err
	}()

	select {
	case <-ctx.Done():
		if ctx.Err() == context.Canceled {
			return false, ErrInterrupted
		}
		return false, ctx.Err()
	case err := <-read:
		if err != nil && err != io.EOF {
			return false, err
		}
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}
