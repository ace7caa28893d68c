package services

import (
	"bytes"

	"github.com/ha/doozer/internal/meta/origin"
)

// A registration with a health check writes its files with a note: see client.Txn.SetWithNote. A note
// needs no further permission, and programs that read the files do not see it.
const (
	checkMark     = "health-check:" // the prefix of the note
	maxNotedValue = 512             // the longest value in a note, in bytes; a note has room for 900

	// warningNote is the note of a listed file while the check warns. The reason is in the note of the file's
	// link, so that a new reason does not wake the service's callers: see linkFacts.
	warningNote = checkMark + "warning"
)

// CheckNote returns the note for a file of a registration with a health check. While an instance is
// unlisted, its file holds the reason instead of the registered value, so the caller passes that value
// as unlisted; otherwise it passes nil. A value that is too long loses its metadata, and then its tags, so
// that lists and the drain of a host still find its address.
func CheckNote(unlisted []byte) []byte {
	if len(unlisted) > maxNotedValue {
		unlisted = shortenValue(unlisted)
	}
	return append([]byte(checkMark), unlisted...)
}

// shortenValue returns as much of a value as a note has room for, or nil if the value has no address.
func shortenValue(value []byte) []byte {
	in, err := ParseInstance(value)
	if err != nil {
		return nil
	}
	if len(in.encode()) > maxNotedValue {
		in.Tags = nil
	}
	return in.encode()
}

// ParseCheckNote is the inverse of CheckNote. isChecked is false for any other note. Only the note of an
// unlisted file has a value.
func ParseCheckNote(note []byte) (unlisted []byte, isChecked bool) {
	if unlisted, isChecked = bytes.CutPrefix(note, []byte(checkMark)); !isChecked {
		return nil, false
	}
	return unlisted, true
}

// HasWarning reports whether the health check of a listed instance warns. fields are those of its file.
func HasWarning(fields []byte) bool { return string(origin.Note(fields)) == warningNote }
