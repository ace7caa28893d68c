// Package journald marks warnings and errors on standard error for systemd's journal, so that
// "journalctl -p warning" finds them. The journal removes a prefix such as "<4>" from a line, and
// takes it as the line's syslog priority. Output to any other destination stays as it is.
package journald

import (
	"bytes"
	"context"
	"io"
	"log/slog"
)

// Warnings returns w as a writer for warnings. Each write must begin a line.
func Warnings(w io.Writer) io.Writer { return withPriority(w, "<4>") }

// Errors returns w as a writer for errors. Each write must begin a line.
func Errors(w io.Writer) io.Writer { return withPriority(w, "<3>") }

func withPriority(w io.Writer, prefix string) io.Writer {
	if !isJournal(w) {
		return w
	}
	return prefixWriter{w, prefix}
}

// prefixWriter puts a prefix before each line.
type prefixWriter struct {
	to     io.Writer
	prefix string
}

func (w prefixWriter) Write(text []byte) (int, error) {
	var marked []byte // buffer for one write, since child processes share the stream
	for line := range bytes.Lines(text) {
		marked = append(append(marked, w.prefix...), line...)
	}
	if _, err := w.to.Write(marked); err != nil {
		return 0, err
	}
	return len(text), nil
}

// NewHandler returns a handler that logs to w, in the format of the handlers from newHandler.
func NewHandler(w io.Writer, newHandler func(io.Writer) slog.Handler) slog.Handler {
	if !isJournal(w) {
		return newHandler(w)
	}
	return levelHandler{newHandler(w), newHandler(Warnings(w)), newHandler(Errors(w))}
}

// levelHandler passes each record to the handler for its level.
type levelHandler struct{ others, warnings, errors slog.Handler }

func (h levelHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.others.Enabled(ctx, level)
}

func (h levelHandler) Handle(ctx context.Context, r slog.Record) error {
	switch {
	case r.Level >= slog.LevelError:
		return h.errors.Handle(ctx, r)
	case r.Level >= slog.LevelWarn:
		return h.warnings.Handle(ctx, r)
	}
	return h.others.Handle(ctx, r)
}

func (h levelHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return levelHandler{h.others.WithAttrs(attrs), h.warnings.WithAttrs(attrs), h.errors.WithAttrs(attrs)}
}

func (h levelHandler) WithGroup(name string) slog.Handler {
	return levelHandler{h.others.WithGroup(name), h.warnings.WithGroup(name), h.errors.WithGroup(name)}
}
