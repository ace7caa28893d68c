package journal

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"regexp"
)

// A person who gives an archive or an export in place of a snapshot must not conclude that the only
// backup is damaged. So such files are recognized by their first bytes.

// FormatError reports that a file is not from a journal, but has another known format. It wraps
// ErrNotJournal.
type FormatError struct {
	Path   string
	Advice string // what the file is, and the command that unpacks or imports it
}

// Error names the file, its format and the command that handles that format.
func (e *FormatError) Error() string { return e.Path + " " + e.Advice }

// Unwrap returns ErrNotJournal.
func (e *FormatError) Unwrap() error { return ErrNotJournal }

// formatBytes is how many bytes show the format of a file, also of a compressed one.
const formatBytes = 4096

// checkFormat returns a *FormatError if the file has another known format. It consumes nothing.
func (s *scanner) checkFormat() error {
	begin, err := s.peek(len(frameMark))
	if err != nil || string(begin) == frameMark {
		return err
	}
	begin, err = s.peek(formatBytes)
	advice := adviceFor(begin)
	if advice == "" {
		return err
	}
	return &FormatError{Path: s.path, Advice: advice}
}

var beginsAsJSON = regexp.MustCompile(`^\x{feff}?\s*(\{\s*["}]|\[\s*[{"\]])`)

// adviceFor returns FormatError.Advice for the first bytes of a file, or "" for an unknown format.
func adviceFor(begin []byte) string {
	const (
		compressed = `is compressed by %s: unpack it with "%[1]s -dc <FILE >saved.snap", and use the result`
		archive    = `is a %s archive: unpack it with "%s FILE", and use the directory or the snapshot in it`
		tarMarkAt  = 257
	)
	switch {
	case hasMark(begin, tarMarkAt, "ustar"), hasMark(gunzipBegin(begin), tarMarkAt, "ustar"):
		return fmt.Sprintf(archive, "tar", "tar -xf")
	case hasMark(begin, 0, "PK\x03\x04"):
		return fmt.Sprintf(archive, "zip", "unzip")
	case hasMark(begin, 0, "\x1f\x8b\x08"):
		return fmt.Sprintf(compressed, "gzip")
	case hasMark(begin, 0, "\x28\xb5\x2f\xfd"):
		return fmt.Sprintf(compressed, "zstd")
	case hasMark(begin, 0, "\xfd7zXZ\x00"):
		return fmt.Sprintf(compressed, "xz")
	case hasMark(begin, 0, "BZh"):
		return fmt.Sprintf(compressed, "bzip2")
	case hasMark(begin, 0, "\x04\x22\x4d\x18"):
		return fmt.Sprintf(compressed, "lz4")
	case hasMark(begin, 0, "age-encryption.org/"), hasMark(begin, 0, "-----BEGIN AGE "),
		hasMark(begin, 0, "-----BEGIN PGP MESSAGE"), hasMark(begin, 0, "Salted__"):
		return "is encrypted: decrypt it, and use the result"
	case hasMark(begin, 16, "\xed\xda\x0c\xed"): // the magic number of bbolt, etcd's database
		return `is a snapshot in etcd's format: "doozer-etcd import -snapshot FILE" writes it into a running cluster`
	case beginsAsJSON.Match(begin):
		return `has JSON, and is not a snapshot: "doozer import" writes JSON into a cluster, one object a line`
	}
	return ""
}

func hasMark(b []byte, offset int, mark string) bool {
	return len(b) >= offset && bytes.HasPrefix(b[offset:], []byte(mark))
}

// gunzipBegin returns the first bytes of the content of a gzip file, or nil for another file.
func gunzipBegin(begin []byte) []byte {
	r, err := gzip.NewReader(bytes.NewReader(begin))
	if err != nil {
		return nil
	}
	content, _ := io.ReadAll(io.LimitReader(r, formatBytes)) // an error is expected: begin is only the file's start
	return content
}
