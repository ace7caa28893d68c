package cli

import (
	"context"
	"flag"
	"io"
	"strconv"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/meta/origin"
)

// Reason is the flag -m of a verb that writes.
type Reason struct{ text string }

// AddFlag adds the flag.
func (r *Reason) AddFlag(fs *flag.FlagSet) {
	fs.StringVar(&r.text, "m", "", "the `reason` for the change, which the log shows")
}

// Text returns the reason, or "".
func (r *Reason) Text() string { return r.text }

// Apply returns a context whose writes have the reason, or a usage error.
func (r *Reason) Apply(ctx context.Context) (context.Context, error) {
	if r.text == "" {
		return ctx, nil
	}
	if err := origin.CheckReason(r.text); err != nil {
		return ctx, Usagef("-m: %v: nothing was written", err)
	}
	return client.WithReason(ctx, r.text), nil
}

// WarnOfDroppedReason prints a warning if a write with a context from Reason.Apply was stored without
// its reason.
func WarnOfDroppedReason(ctx context.Context, errs io.Writer, program string) {
	if client.ReasonDropped(ctx) {
		Warn(errs, program, "a change was written without its reason: it did not fit")
	}
}

// AddReasonsFlag adds the flag -reasons of "doozer log" and "doozer-backup log". Scripts rely on the
// columns of their lines, so without this flag the reasons appear only at a terminal.
func AddReasonsFlag(fs *flag.FlagSet, shows *bool) {
	fs.BoolVar(shows, "reasons", false, "end each line with the change's reason, if any, as on a terminal")
}

// ReasonColumn returns the end of a line for a reason: a space and the quoted text, or nothing.
func ReasonColumn(reason string) string {
	if reason == "" {
		return ""
	}
	return " " + strconv.Quote(reason)
}
