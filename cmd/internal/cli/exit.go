package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/sys/journald"
	"github.com/ha/doozer/internal/text/redact"
)

// Exit statuses that more than one program has, besides a node's error codes (1 to 22, and 127).
const (
	ExitUsage       = 64 // the command line is wrong
	ExitUnreachable = 69 // no node can be reached
	ExitIO          = 74 // a file, or standard input or output, failed
	ExitInterrupted = 130
)

// UsageError says what is wrong with a command line. An empty UsageError prints nothing, because the
// user has already seen an explanation.
type UsageError string

func (e UsageError) Error() string { return string(e) }

// Usagef returns a UsageError with a formatted text.
func Usagef(format string, args ...any) error { return UsageError(fmt.Sprintf(format, args...)) }

// HintedError is a UsageError with a general hint, which a program can replace by a better one.
type HintedError struct {
	Fault error
	Hint  string
}

func (e HintedError) Error() string { return e.Fault.Error() + " (" + e.Hint + ")" }

func (e HintedError) Unwrap() error { return e.Fault }

// ErrInterrupted says that a signal ended a verb.
var ErrInterrupted = errors.New("interrupted")

// Report writes an error as one line, after the program's name. It writes nothing for an error without
// text.
func Report(w io.Writer, program string, err error) {
	if text := err.Error(); text != "" {
		fmt.Fprintf(journald.Errors(w), "%s: %s\n", program, OneLine(err))
	}
}

// ReportAsJSON writes a refusal as one JSON object, for a caller that has asked for JSON. w is standard
// error, so that the next command of a pipeline cannot take the object for a result.
func ReportAsJSON(w io.Writer, err error, status int) {
	_ = jsonlines.NewEncoder(w).Encode(struct { // the exit status reports the failure in any case
		Error  string `json:"error"`
		Status int    `json:"status"`
	}{OneLine(err), status})
}

// Warn writes a warning after the program's name.
func Warn(w io.Writer, program, text string) {
	fmt.Fprintf(journald.Warnings(w), "%s: warning: %s\n", program, text)
}

// OneLine returns an error as a line for a terminal: without secrets, and with control characters
// escaped.
func OneLine(err error) string {
	return PrintableText(redact.Message(strings.ReplaceAll(err.Error(), "\n", "; ")))
}
