package store

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// CheckPath returns an error unless path is valid: "/", or one or more names with "/" before each.
// A name has the characters A-Z a-z 0-9 . - _ : @ % + , and letters and digits of other scripts, as
// doc/reference.md says. A path has at most MaxPath bytes and MaxNames names. The error wraps
// ErrBadPath.
func CheckPath(path string) error {
	_, err := formatOfRecord(kindSet, path)
	return err
}

// formatOfRecord returns the format that a mutation needs for a record, or an error if the path is
// invalid. The allowed letters are checked only for a set, which can create a file. Other records may
// name a file that a later release has created, with letters that this release does not know.
func formatOfRecord(kind byte, path string) (format int, err error) {
	format, err = formatOfPath(path)
	switch {
	case err != nil || format == 0:
	case kind == kindSet:
		err = checkLetters(path)
	default:
		err = checkNormalForm(path)
	}
	return format, err
}

// formatOfPath returns the format that mutations with a path need, or an error if the path is invalid in
// every format.
func formatOfPath(path string) (format int, err error) {
	if len(path) > MaxPath {
		return 0, fmt.Errorf("%w: %d bytes, at most %d", ErrBadPath, len(path), MaxPath)
	}
	if !IsPlainPath(path) {
		format = 1
		if !isPath(path, format) {
			return 0, &PathError{Path: path, Why: whyMalformed(path, isNameByte)}
		}
	}
	if n := nameCount(path); n > MaxNames {
		return 0, fmt.Errorf("%w: the path has %d names, at most %d are allowed", ErrBadPath, n, MaxNames)
	}
	return format, nil
}

// PathError says why a path or a glob is malformed. It wraps ErrBadPath.
type PathError struct {
	Path string
	Why  string // the cause, such as the first character that a name cannot have
}

func (e *PathError) Error() string { return fmt.Sprintf("%v: %.80q: %s", ErrBadPath, e.Path, e.Why) }

// Unwrap returns ErrBadPath.
func (e *PathError) Unwrap() error { return ErrBadPath }

// whyMalformed returns the cause for a path that is not wellFormed, or not valid UTF-8.
func whyMalformed(path string, allowed func(byte) bool) string {
	if !strings.HasPrefix(path, "/") {
		return `a path must begin with "/"`
	}
	for _, c := range []byte(path) {
		switch {
		case c == '/' || allowed(c):
		case c == '*' || c == '?':
			return fmt.Sprintf("only a glob can have the character %q", rune(c))
		default:
			return fmt.Sprintf("a name cannot have the character %q, so escape it, such as by %%%02X", rune(c), c)
		}
	}
	switch {
	case !utf8.ValidString(path):
		return "a path must be valid UTF-8"
	case strings.HasSuffix(path, "/"):
		return `a path cannot end with "/"`
	}
	return `a name cannot be empty, as in "//"`
}

// CheckStoredPath returns an error unless a tree can have a file or directory at path. It is for
// data that a cluster has accepted before: unlike CheckPath, it needs no tables of letters, which
// differ between releases. The error wraps ErrBadPath.
func CheckStoredPath(path string) error {
	_, err := formatOfPath(path)
	return err
}

// IsPlainPath reports whether a path is valid in every format: its names have only the characters
// A-Z a-z 0-9 . - _. It does not check the length.
func IsPlainPath(path string) bool { return path == "/" || wellFormed(path, isPlainByte) }

// isPath reports whether a mutation of a format can have that path. All nodes have to agree,
// whatever their release, so the result for a format must never change.
func isPath(path string, format int) bool {
	return IsPlainPath(path) || format > 0 && wellFormed(path, isNameByte) && utf8.ValidString(path)
}

// wellFormed reports whether s is one or more names of allowed bytes, with "/" before each.
func wellFormed(s string, allowed func(byte) bool) bool {
	if s == "" || s[0] != '/' {
		return false
	}
	last := byte(0)
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '/' && last == '/' || c != '/' && !allowed(c) {
			return false
		}
		last = c
	}
	return last != '/'
}

// isPlainByte reports whether every format allows c in a path component.
func isPlainByte(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' ||
		c == '.' || c == '-' || c == '_'
}

// isNameByte reports whether c is allowed in a path component from format 1 on. Bytes from 0x80 on are
// parts of characters in UTF-8.
func isNameByte(c byte) bool {
	switch c {
	case ':', '@', '%', '+', ',':
		return true
	}
	return isPlainByte(c) || c >= utf8.RuneSelf
}

// nameCount returns the number of names in a path; 0 for "/".
func nameCount(path string) int {
	if path == "/" {
		return 0
	}
	return strings.Count(path, "/")
}

// parentDir returns the directory of path, which must not be "/".
func parentDir(path string) string {
	if i := strings.LastIndexByte(path, '/'); i > 0 {
		return path[:i]
	}
	return "/"
}

// dirPrefix returns the common prefix of all paths below dir.
func dirPrefix(dir string) string {
	if dir == "/" {
		return "/"
	}
	return dir + "/"
}
