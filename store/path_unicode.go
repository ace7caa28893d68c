package store

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// These checks are for paths and globs in requests. The tables of characters grow with each version
// of Unicode, so nodes of two releases can come to different results. Therefore mutations are
// applied without them.

// LettersError says why a path or glob with letters beyond ASCII is refused. It wraps ErrBadPath.
type LettersError struct{ Why string }

func (e *LettersError) Error() string { return ErrBadPath.Error() + ": " + e.Why }

// Unwrap returns ErrBadPath.
func (e *LettersError) Unwrap() error { return ErrBadPath }

func badLetters(format string, args ...any) error { return &LettersError{fmt.Sprintf(format, args...)} }

// checkNormalForm returns an error unless s is in normal form C. In another form, a name would look
// the same and be a different one.
func checkNormalForm(s string) error {
	if !norm.NFC.IsNormalString(s) {
		return badLetters("%.80q is not in Unicode's normal form C, which is %.80q", s, norm.NFC.String(s))
	}
	return nil
}

// checkLetters returns an error if a name has characters beyond ASCII that are not letters, marks or
// digits, or that look like others.
func checkLetters(path string) error {
	if err := checkNormalForm(path); err != nil {
		return err
	}
	for name := range strings.SplitSeq(path[1:], "/") {
		if first, _ := utf8.DecodeRuneInString(name); unicode.IsMark(first) {
			return badLetters("the name %.80q begins with a mark, such as an accent, that must follow a letter", name)
		}
		var script string // Latin, Cyrillic or Greek, once the name has had such a letter
		for _, r := range name {
			if r >= utf8.RuneSelf && !isForeignLetter(r) {
				return badLetters("%.80q has the character %U, which names cannot have", path, r)
			}
			next := lookalikeScript(r)
			if script != "" && next != "" && next != script {
				return badLetters("the name %.80q mixes %s and %s letters, which can look the same", name, script, next)
			}
			if next != "" {
				script = next
			}
		}
	}
	return nil
}

// isForeignLetter reports whether the non-ASCII character r is allowed in a path. Letters, marks and
// digits are allowed, unless they are invisible or a variant of an ASCII character, such as a full-width
// letter.
func isForeignLetter(r rune) bool {
	if !unicode.In(r, unicode.L, unicode.M, unicode.Nd) ||
		unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) {
		return false
	}
	return !strings.ContainsFunc(norm.NFKC.String(string(r)), func(plain rune) bool { return plain < utf8.RuneSelf })
}

// lookalikeScript returns the script of a letter if it is one of three whose letters look alike, or
// "".
func lookalikeScript(r rune) string {
	switch {
	case unicode.Is(unicode.Latin, r):
		return "Latin"
	case unicode.Is(unicode.Cyrillic, r):
		return "Cyrillic"
	case unicode.Is(unicode.Greek, r):
		return "Greek"
	}
	return ""
}
