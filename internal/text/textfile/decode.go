package textfile

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// errEncoding is the error for a text that is neither in UTF-8, nor in UTF-16 with a byte order mark.
var errEncoding = errors.New("the text is in UTF-16 or UTF-32 and cannot be read: save it as UTF-8")

// NewReader returns a reader of the same text in UTF-8, without a byte order mark. It recognises
// UTF-16 by its mark. Text without a mark passes unchanged, unless it begins with a zero byte, or has
// one after its first byte.
func NewReader(r io.Reader) io.Reader {
	return fullReader{transform.NewReader(r, &strict{Transformer: unicode.BOMOverride(transform.Nop)})}
}

// strict returns errEncoding where its decoder would yield a wrong text.
type strict struct {
	transform.Transformer
	written int // the length of the text so far
}

// Transform implements transform.Transformer.
func (s *strict) Transform(to, from []byte, atEOF bool) (written, read int, err error) {
	written, read, err = s.Transformer.Transform(to, from, atEOF)
	head := to[:min(written, max(0, 2-s.written))] // UTF-32, and UTF-16 without a mark, leave a zero here
	s.written += written

	// The decoder puts U+FFFD in place of a broken character. The input can have that character, too.
	given := 0
	for _, encoded := range []string{"\ufffd", "\xfd\xff", "\xff\xfd"} {
		given += bytes.Count(from[:read], []byte(encoded))
	}
	if bytes.IndexByte(head, 0) >= 0 || bytes.Count(to[:written], []byte("\ufffd")) > given {
		return 0, 0, errEncoding
	}
	return written, read, err
}

// fullReader fills each buffer. A transform.Reader returns 4 KiB at a time, and a bufio.Scanner searches
// its whole line again after each read, which would take seconds for a line of some MiB.
type fullReader struct{ io.Reader }

// Read implements io.Reader.
func (r fullReader) Read(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = r.Reader.Read(p[n:])
		n += more
	}
	return n, err
}
