package services

import (
	"bytes"
	"encoding/json"
	"strings"
)

// Ending says how a server under "doozer register" has ended. It is the note of the registration's file in
// ctl.Links: endingMark, the JSON of the fields, and a second line with the failed check. The transaction that
// writes the note also closes the registration's session.
type Ending struct {
	// Crashed is true unless the server has exited with status 0, or was asked to stop.
	Crashed bool `json:"crashed,omitempty"`
	// ExitStatus is nil if there was a signal.
	ExitStatus *int `json:"status,omitempty"`
	// Signal is the name of the signal that has killed the server, or has asked it to stop.
	Signal string `json:"signal,omitempty"`
	// FailedCheck says why the latest health check has failed. It is "" after a success.
	FailedCheck string `json:"-"`
}

const (
	endingMark = "server-ended:"
	// maxFailedCheck is the longest Ending.FailedCheck in a note, in bytes.
	maxFailedCheck = 500
)

// Note returns the note that records e.
func (e Ending) Note() []byte {
	fields, _ := json.Marshal(e) // this type cannot fail
	check := strings.ToValidUTF8(e.FailedCheck[:min(len(e.FailedCheck), maxFailedCheck)], "")
	return []byte(endingMark + string(fields) + "\n" + check)
}

// ParseEnding is the inverse of Ending.Note. It returns the zero Ending for any other note. Any client can
// write such a note, so the texts can be anything.
func ParseEnding(note []byte) (e Ending) {
	text, isEnding := bytes.CutPrefix(note, []byte(endingMark))
	fields, check, _ := bytes.Cut(text, []byte("\n"))
	if !isEnding || json.Unmarshal(fields, &e) != nil {
		return Ending{}
	}
	e.FailedCheck = string(check)
	return e
}
