package cli

import (
	"bytes"
	"io"
)

// These constants limit the buffer of a LineWriter, in bytes.
const (
	bufferedLines = 4 << 10  // whole lines are written once they have this size
	longestLine   = 64 << 10 // the beginning of a longer line is written without its end
)

// LineWriter buffers standard output. Unlike a bufio.Writer, it writes only whole lines until Flush is
// called, so that a note on standard error never lands within a line. After an error, it writes nothing
// more, and all methods return that error.
type LineWriter struct {
	to       io.Writer
	buffer   []byte
	complete int // the length of the whole lines in buffer
	err      error
}

// NewLineWriter returns a LineWriter that writes to w.
func NewLineWriter(w io.Writer) *LineWriter { return &LineWriter{to: w} }

// Write implements io.Writer.
func (w *LineWriter) Write(p []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	rest := p
	if len(p) > longestLine {
		rest = w.writeLarge(p)
	}
	if last := bytes.LastIndexByte(rest, '\n'); last >= 0 {
		w.complete = len(w.buffer) + last + 1
	}
	w.buffer = append(w.buffer, rest...)
	switch {
	case w.err != nil:
	case len(w.buffer)-w.complete > longestLine:
		w.writeFirst(len(w.buffer))
	case w.complete >= bufferedLines:
		w.writeFirst(w.complete)
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(p), nil
}

// writeLarge writes the buffer, and then p without copying it. It returns the unfinished last line of p
// instead of writing it, unless that line is too long to buffer.
func (w *LineWriter) writeLarge(p []byte) (rest []byte) {
	n := bytes.LastIndexByte(p, '\n') + 1
	if len(p)-n > longestLine {
		n = len(p)
	}
	if w.Flush() == nil {
		_, w.err = w.to.Write(p[:n])
	}
	return p[n:]
}

// WriteString implements io.StringWriter.
func (w *LineWriter) WriteString(text string) (int, error) { return w.Write([]byte(text)) }

// Flush writes the whole buffer.
func (w *LineWriter) Flush() error {
	if w.err == nil && len(w.buffer) > 0 {
		w.writeFirst(len(w.buffer))
	}
	return w.err
}

// writeFirst writes the first n bytes of the buffer, which include all whole lines.
func (w *LineWriter) writeFirst(n int) {
	_, w.err = w.to.Write(w.buffer[:n])
	w.buffer, w.complete = w.buffer[:copy(w.buffer, w.buffer[n:])], 0
}
