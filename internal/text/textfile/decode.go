package textfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/transform"
)

// ErrEncoding is the error for a text that is neither in UTF-8, nor in UTF-16 with a byte order
// mark.
var ErrEncoding = errors.New("the text is in UTF-16 or UTF-32 and cannot be read: save it as UTF-8")

// NewReader returns a reader of the same text in UTF-8, without a byte order mark. It recognises
// UTF-16 by its mark. Text without a mark passes unchanged, whatever its bytes are, unless it looks
// like UTF-16.
func NewReader(r io.Reader) io.Reader { return &reader{in: bufio.NewReaderSize(r, 64<<10)} }

// reader detects the encoding at the first Read.
type reader struct {
	in   *bufio.Reader
	text io.Reader // nil until the encoding is known
}

func (r *reader) Read(p []byte) (n int, err error) {
	if r.text == nil {
		if r.text, err = decodeText(r.in); err != nil {
			return 0, err
		}
	}
	return r.text.Read(p)
}

// decodeText returns a reader that converts in from its encoding.
func decodeText(in *bufio.Reader) (io.Reader, error) {
	head, err := in.Peek(4)
	if err != nil && err != io.EOF {
		return nil, err
	}

	is := func(mark string) bool { return strings.HasPrefix(string(head), mark) }
	switch {
	case is("\xff\xfe\x00\x00"), is("\x00\x00\xfe\xff"): // UTF-32
		return nil, ErrEncoding
	case is("\xef\xbb\xbf"):
		_, err = in.Discard(3)
		return in, err
	case is("\xff\xfe"):
		_, err = in.Discard(2)
		return transform.NewReader(in, fromUTF16{order: binary.LittleEndian}), err
	case is("\xfe\xff"):
		_, err = in.Discard(2)
		return transform.NewReader(in, fromUTF16{order: binary.BigEndian}), err
	case len(head) == 4 && (head[0] == 0) != (head[1] == 0) && (head[0] == 0) == (head[2] == 0) &&
		(head[1] == 0) == (head[3] == 0):
		return nil, ErrEncoding // this looks like two Latin letters in UTF-16 without a mark
	}
	return in, nil
}

// fromUTF16 converts UTF-16 to UTF-8. An unpaired surrogate or a truncated character causes ErrEncoding.
// The decoder of x/text would silently replace it.
type fromUTF16 struct {
	transform.NopResetter
	order binary.ByteOrder
}

// Transform implements transform.Transformer.
func (t fromUTF16) Transform(to, from []byte, atEOF bool) (written, read int, err error) {
	for read < len(from) {
		char, size := t.firstChar(from[read:])
		switch {
		case size == 0 && !atEOF:
			return written, read, transform.ErrShortSrc
		case size != 2 && char == utf8.RuneError:
			return written, read, ErrEncoding
		case len(to)-written < utf8.UTFMax:
			return written, read, transform.ErrShortDst
		}
		written, read = written+utf8.EncodeRune(to[written:], char), read+size
	}
	return written, read, nil
}

// firstChar returns the first character of a text, and its size: 2 or 4 bytes. If the text ends within
// it, the size is 0. Then the character is utf8.RuneError, as it is for an invalid surrogate pair.
func (t fromUTF16) firstChar(text []byte) (char rune, size int) {
	if len(text) < 2 {
		return utf8.RuneError, 0
	}
	if char = rune(t.order.Uint16(text)); !utf16.IsSurrogate(char) {
		return char, 2
	}
	if len(text) < 4 {
		return utf8.RuneError, 0
	}
	return utf16.DecodeRune(char, rune(t.order.Uint16(text[2:]))), 4
}
