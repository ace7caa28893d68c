// Package textfile reads text files that people write: settings, secrets, certificates, templates,
// lists. Editors save them with a byte order mark or in UTF-16, and a wrong name may lead to a
// directory, a pipe or a disk image.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"
)

// MaxBytes is the size of the largest file that Read takes.
const MaxBytes = 16 << 20

// pipeTimeout is how long Read waits for a pipe, such as a shell's <(command): first for a program
// that writes to it, then for its end.
const pipeTimeout = time.Minute

// Read returns the text of a file in UTF-8, without a byte order mark. Line ends stay as they are.
// Its errors name the file.
func Read(path string) (string, error) { return readWithin(path, pipeTimeout) }

func readWithin(path string, wait time.Duration) (string, error) {
	info, err := Stat(path)
	isPipe := err == nil && info.Mode()&fs.ModeNamedPipe != 0
	var f *os.File
	switch {
	// Keep Stat's error. The path may be a secret, and OpenFile's error would quote it.
	case err != nil && !errors.As(err, new(*fs.PathError)):
	case isPipe:
		f, err = openPipe(path, wait)
	case err == nil && info.IsDir():
		err = fmt.Errorf("%s is a directory, not a file", path)
	case err == nil && info.Size() > MaxBytes && info.Mode().IsRegular():
		err = tooLarge(path)
	default:
		f, err = os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	}
	if err != nil {
		return "", err
	}
	defer f.Close()

	if isPipe {
		_ = f.SetReadDeadline(time.Now().Add(wait)) // fails only for pipes without deadlines
	}
	text, err := io.ReadAll(io.LimitReader(NewReader(f), MaxBytes+1))
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "", fmt.Errorf("%s is a pipe that did not end within %v", path, wait)
	case errors.As(err, new(*fs.PathError)):
		return "", err
	case err != nil:
		return "", fmt.Errorf("%s: %w", path, err)
	case len(text) > MaxBytes:
		return "", tooLarge(path)
	case len(text) == 0 && isPipe:
		return "", nothingWrites(path)
	}
	return string(text), nil
}

func nothingWrites(path string) error {
	return fmt.Errorf("%s is a pipe, and nothing writes to it", path)
}

func tooLarge(path string) error {
	return fmt.Errorf("%s is larger than %d MiB: is it the right file?", path, MaxBytes>>20)
}

// openPipe opens a pipe, which succeeds when another process opens it for writing.
func openPipe(path string, wait time.Duration) (*os.File, error) {
	var err error
	opened := make(chan *os.File, 1)
	go func() {
		var f *os.File
		f, err = os.Open(path)
		opened <- f
	}()

	select {
	case f := <-opened:
		return f, err
	case <-time.After(wait):
	}

	// Opening the write end unblocks the os.Open above.
	if w, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil {
		w.Close()
		(<-opened).Close()
	}
	return nil, nothingWrites(path)
}

// Decode is like Read for a text that is in memory, such as the value of a file in the tree. The
// result can be text itself.
func Decode(text []byte) ([]byte, error) {
	if head := text[:min(len(text), 4)]; utf8.Valid(head) && !bytes.HasPrefix(head, []byte("\ufeff")) &&
		bytes.IndexByte(head, 0) < 0 {
		return text, nil // the usual case
	}
	return io.ReadAll(NewReader(bytes.NewReader(text)))
}

// Text converts a value to UTF-8 without a byte order mark. A value in no known encoding, such as binary
// data, stays as it is.
func Text(value []byte) string {
	if text, err := Decode(value); err == nil {
		return string(text)
	}
	return string(value)
}

// TrimEnd returns a text without the end of its last line, which is LF, CR LF or CR.
func TrimEnd(text string) string {
	if line, ok := strings.CutSuffix(text, "\n"); ok {
		return strings.TrimSuffix(line, "\r")
	}
	return strings.TrimSuffix(text, "\r")
}

// Value returns a single value, such as that of a setting or an environment variable, as its author
// meant it: without a byte order mark and blanks around it, and without quotes. "docker run
// --env-file" and systemd's Environment= treat quotes differently from a shell.
func Value(text string) string {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	if n := len(text); n > 1 && (text[0] == '"' || text[0] == '\'') && text[n-1] == text[0] {
		return text[1 : n-1]
	}
	return text
}

// Lines returns the lines of a text, which end with LF, CR LF or CR, without their ends. These
// are the line ends of systemd, which reads some of the same files.
func Lines(text string) []string {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}

// SplitLines returns a bufio.SplitFunc, for one Scanner, for lines that end with LF, CR LF or CR. It
// searches each byte once, also if a long line arrives in many parts.
func SplitLines() bufio.SplitFunc {
	searched := 0
	return func(data []byte, atEOF bool) (advance int, line []byte, err error) {
		end := len(data)
		if i := bytes.IndexAny(data[searched:], "\r\n"); i >= 0 {
			end = searched + i
		}
		rest := data[end:]
		if searched = 0; !atEOF && (len(rest) == 0 || string(rest) == "\r") { // an LF may follow
			searched = end
			return 0, nil, nil
		}
		switch {
		case len(data) == 0:
			return 0, nil, nil
		case bytes.HasPrefix(rest, []byte("\r\n")):
			return end + 2, data[:end], nil
		}
		return min(end+1, len(data)), data[:end], nil
	}
}

// ErrCROnly is the error of a reader that takes only LF and CR LF as line ends, for a text that has CR.
var ErrCROnly = errors.New("the lines end with a carriage return alone: save the file with line feeds")
