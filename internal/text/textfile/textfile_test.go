package textfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"
)

// TestEncodings reads the same text in the encodings that editors use, also byte by byte.
func TestEncodings(t *testing.T) {
	const want = "clé = 😀\ufffd\r\n"
	for name, saved := range map[string]string{
		"UTF-8":                 want,
		"UTF-8 with a mark":     "\xef\xbb\xbf" + want,
		"UTF-16, little endian": "\xff\xfec\x00l\x00\xe9\x00 \x00=\x00 \x00\x3d\xd8\x00\xde\xfd\xff\r\x00\n\x00",
		"UTF-16, big endian":    "\xfe\xff\x00c\x00l\x00\xe9\x00 \x00=\x00 \xd8\x3d\xde\x00\xff\xfd\x00\r\x00\n",
	} {
		for _, in := range []io.Reader{strings.NewReader(saved), iotest.OneByteReader(strings.NewReader(saved))} {
			got, err := io.ReadAll(NewReader(in))
			if err != nil || string(got) != want {
				t.Errorf("%s: %q, %v", name, got, err)
			}
		}
	}
}

func TestBytesWithoutAMarkStay(t *testing.T) {
	for _, text := range []string{"", "a", "k\xe9y", "ab\x00c", "\xff\xff\xff\xff", "a\ufffd"} {
		if got, err := io.ReadAll(NewReader(strings.NewReader(text))); err != nil || string(got) != text {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestUnreadableEncodings(t *testing.T) {
	for _, text := range []string{
		"a\x00b\x00",
		"\x00a\x00b",
		"\xff\xfe\x00\x00a\x00\x00\x00",
		"\x00\x00\xfe\xff\x00\x00\x00a",
		"\xff\xfea",
		"\xff\xfe\x3d\xd8",
		"\xff\xfe\x00\xdea\x00",
	} {
		for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			if got, err := io.ReadAll(NewReader(in)); !errors.Is(err, errEncoding) {
				t.Errorf("%q: %q, %v", text, got, err)
			}
		}
	}
}

// TestWrongFiles reads files that are not text files, as happens by mistake.
func TestWrongFiles(t *testing.T) {
	dir := t.TempDir()
	huge, pipe := filepath.Join(dir, "huge"), filepath.Join(dir, "pipe")
	if err := errors.Join(os.WriteFile(huge, nil, 0o600), os.Truncate(huge, 8<<30),
		syscall.Mkfifo(pipe, 0o600)); err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]string{
		dir: "is a directory", huge: "larger than 16 MiB", pipe: "nothing writes to it",
		"/dev/zero": "cannot be read", filepath.Join(dir, "none"): "no such file",
	} {
		if _, err := readWithin(path, 100*time.Millisecond); err == nil || !strings.Contains(err.Error(), want) ||
			!strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
	if text, err := Read(os.DevNull); text != "" || err != nil {
		t.Errorf("%s: %q, %v", os.DevNull, text, err)
	}
}

// TestReadNamedPipe reads a pipe that a program writes to once it is open.
func TestReadNamedPipe(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}

	written := make(chan error, 1)
	go func() {
		w, err := os.OpenFile(pipe, os.O_WRONLY, 0) // waits for Read
		if err == nil {
			_, err = w.WriteString("a secret\n")
			err = errors.Join(err, w.Close())
		}
		written <- err
	}()

	if text, err := Read(pipe); text != "a secret\n" || err != nil {
		t.Fatalf("%q, %v", text, err)
	}
	if err := <-written; err != nil {
		t.Error(err)
	}
}

// TestReadPipe reads a pipe like that of a shell's <(command).
func TestReadPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := w.WriteString("a secret\n"); err != nil {
		t.Fatal(err)
	}
	w.Close()
	if text, err := Read(fmt.Sprint("/dev/fd/", r.Fd())); text != "a secret\n" || err != nil {
		t.Errorf("%q, %v", text, err)
	}
}

// A pipe has no size to check beforehand.
func TestEndlessPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	go func() {
		defer w.Close()
		for err := error(nil); err == nil; {
			_, err = w.WriteString(strings.Repeat("y\n", 32<<10))
		}
	}()
	if _, err := Read(fmt.Sprint("/dev/fd/", r.Fd())); !strings.Contains(fmt.Sprint(err), "larger than 16 MiB") {
		t.Error(err)
	}
}

func TestValue(t *testing.T) {
	for text, want := range map[string]string{
		"a":              "a",
		"\ufeffa b \r\n": "a b",
		`"a b"`:          "a b",
		" 'a' ":          "a",
		`"`:              `"`,
		`"a'`:            `"a'`,
		`""`:             "",
		" \t":            "",
		`"a" "b"`:        `a" "b`,
	} {
		if got := Value(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	for text, want := range map[string]string{"a\r\n": "a", "a\n\n": "a\n", "a\r": "a", "a \n": "a ", "": ""} {
		if got := TrimEnd(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestText(t *testing.T) {
	for value, want := range map[string]string{
		"a\r\n":                "a\r\n",
		"\ufeffa":              "a",
		"\xff\xfea\x00":        "a",
		"\xfe\xff\x00a":        "a",
		"\xe9t\xe9":            "\xe9t\xe9",
		"\xff\xfe\xfd":         "\xff\xfe\xfd",
		"\x08\x00\x12\x00\x01": "\x08\x00\x12\x00\x01",
	} {
		if got := Text([]byte(value)); got != want {
			t.Errorf("%q: %q, want %q", value, got, want)
		}
	}
}

func TestLines(t *testing.T) {
	for text, want := range map[string][]string{
		"":           {""},
		"a":          {"a"},
		"a\nb\n":     {"a", "b"},
		"a\r\nb\r\n": {"a", "b"},
		"a\rb\r":     {"a", "b"},
		"a\n\nb":     {"a", "", "b"},
	} {
		if got := Lines(text); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
		if text == "" {
			continue
		}
		scanner, scanned := bufio.NewScanner(iotest.OneByteReader(strings.NewReader(text))), []string(nil)
		for scanner.Split(SplitLines()); scanner.Scan(); {
			scanned = append(scanned, scanner.Text())
		}
		if !slices.Equal(scanned, want) {
			t.Errorf("%q: scanned %q, want %q", text, scanned, want)
		}
	}
}
