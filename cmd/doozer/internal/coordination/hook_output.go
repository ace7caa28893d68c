package coordination

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/proto"
)

const (
	// keptOutput is how many trailing bytes of each output of a hook are kept. It exceeds quotedOutput, because the
	// text shrinks before it is cut.
	keptOutput = 8 << 10
	// quotedOutput is how many bytes of a hook's output a rejection has. The rest is room for the error itself.
	quotedOutput = proto.MaxRejection - 200
)

// hookOutput keeps the end of what a -check or a -reload prints. It keeps the two outputs apart, because their
// order would differ from run to run.
type hookOutput struct{ stdout, stderr lastBytes }

// runRecorded calls run, which runs cmd, and records the output. That still goes to cmd.Stdout and cmd.Stderr.
func (o *hookOutput) runRecorded(runner *child.Runner, cmd *exec.Cmd, run func() error) error {
	o.stdout.limit, o.stderr.limit = keptOutput, keptOutput
	isShared := isSameOutput(cmd.Stdout, cmd.Stderr)
	var finish func()
	cmd.Stderr, finish = runner.Tee(cmd.Stderr, &o.stderr)
	defer finish()
	if isShared { // one pipe keeps the lines in order
		cmd.Stdout = cmd.Stderr
		return run()
	}
	cmd.Stdout, finish = runner.Tee(cmd.Stdout, &o.stdout)
	defer finish()
	return run()
}

// isSameOutput reports whether two writers lead to the same place.
func isSameOutput(a, b io.Writer) bool {
	info := func(w io.Writer) (info os.FileInfo) {
		if f, ok := w.(*os.File); ok {
			info, _ = f.Stat() // nil after an error, which is the same as no other file
		}
		return info
	}
	return a == b || os.SameFile(info(a), info(b))
}

// attachTo returns a hook's error as a hookError, or as it is if the hook has succeeded or printed nothing. renames
// are pairs of a text in the output and its replacement.
func (o *hookOutput) attachTo(err error, renames ...string) error {
	if err == nil {
		return nil
	}
	text := string(o.stdout.bytes) + "\n" + string(o.stderr.bytes)
	if text = quoteOutput(strings.NewReplacer(renames...).Replace(text)); text == "" {
		return err
	}
	return hookError{err, text}
}

// quoteOutput returns the end of an output as one line of valid UTF-8, with at most quotedOutput bytes.
func quoteOutput(output string) string {
	var lines []string
	for line := range strings.Lines(strings.ToValidUTF8(output, "?")) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	text := redact.Message(strings.Join(lines, "; "))
	if len(text) <= quotedOutput {
		return text
	}
	const cut = "..."
	return cut + strings.ToValidUTF8(text[len(text)-quotedOutput+len(cut):], "")
}

// hookError is the error of a hook that has printed something. Its text lacks the output, which the log already has.
type hookError struct {
	error
	output string // the result of quoteOutput
}

func (e hookError) Unwrap() error { return e.error }

// withOutput returns an error, which may be nil, as the message of a rejection: with the output of the failed hook.
func withOutput(err error) error {
	if failed, ok := errors.AsType[hookError](err); ok {
		return fmt.Errorf("%w: %s", err, failed.output)
	}
	return err
}
