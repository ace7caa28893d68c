package textfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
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

func (r *reader) Read(p []byte) (int, error) {
	if r.text == nil {
		var err error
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

	is := func(mark string) bool { return len(head) >= len(mark) && string(head[:len(mark)]) == mark }
	switch {
	case is("\xff\xfe\x00\x00"), is("\x00\x00\xfe\xff"): // UTF-32
		return nil, ErrEncoding
	case is("\xef\xbb\xbf"):
		_, err = in.Discard(3)
		return in, err
	case is("\xff\xfe"):
		_, err = in.Discard(2)
		return &utf16Reader{in: in, order: binary.LittleEndian}, err
	case is("\xfe\xff"):
		_, err = in.Discard(2)
		return &utf16Reader{in: in, order: binary.BigEndian}, err
	case len(head) == 4 && (head[0] == 0) != (head[1] == 0) && (head[0] == 0) == (head[2] == 0) &&
		(head[1] == 0) == (head[3] == 0):
		return nil, ErrEncoding // this looks like two Latin letters in UTF-16 without a mark
	}
	return in, nil
}

// utf16Reader converts UTF-16 to UTF-8.
type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	rest  []byte // of a character that did not fit into the last p
}

func (r *utf16Reader) Read(p []byte) (n int, err error) {
	for n < len(p) {
		if len(r.rest) == 0 {
			if n > 0 && r.in.Buffered() < 4 {
				return n, nil // another read may block
			}
			char, err := r.readChar()
			if err != nil {
				return n, err
			}
			r.rest = utf8.AppendRune(r.rest[:0], char)
		}
		copied := copy(p[n:], r.rest)
		n, r.rest = n+copied, r.rest[copied:]
	}
	return n, nil
}

// readChar reads a character of one or two units.
func (r *utf16Reader) readChar() (rune, error) {
	high, err := r.readUnit()
	if err != nil || !utf16.IsSurrogate(high) {
		return high, err
	}
	low, err := r.readUnit()
	if err != nil && err != io.EOF {
		return 0, err
	}
	char := utf16.DecodeRune(high, low)
	if char == utf8.RuneError {
		return 0, ErrEncoding
	}
	return char, nil
}

func (r *utf16Reader) readUnit() (rune, error) {
	var b [2]byte
	if _, err := io.ReadFull(r.in, b[:]); err == io.ErrUnexpectedEOF {
		return 0, ErrEncoding
	} else if err != nil {
		return 0, err
	}
	return rune(r.order.Uint16(b[:])), nil
}
