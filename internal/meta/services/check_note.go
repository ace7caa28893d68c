package services

import "bytes"

// A registration with a health check writes its files with a note: see client.Txn.SetWithNote. A note
// needs no further permission, and programs that read the files do not see it. The clients for Python
// and TypeScript write the same notes.
const (
	checkMark     = "health-check:" // the prefix of the note
	maxNotedValue = 512             // the longest value in a note, in bytes; a note has room for 900
)

// CheckNote returns the note for a file of a registration with a health check. While an instance is
// unlisted, its file holds the reason instead of the registered value, so the caller passes that value
// as unlisted; otherwise it passes nil. The note includes the value unless it is too long.
func CheckNote(unlisted []byte) []byte {
	if len(unlisted) > maxNotedValue {
		unlisted = nil
	}
	return append([]byte(checkMark), unlisted...)
}

// ParseCheckNote is the inverse of CheckNote. isChecked is false for any other note.
func ParseCheckNote(note []byte) (unlisted []byte, isChecked bool) {
	if unlisted, isChecked = bytes.CutPrefix(note, []byte(checkMark)); !isChecked {
		return nil, false
	}
	return unlisted, true
}
