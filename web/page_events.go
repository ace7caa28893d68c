package web

import (
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/store"
)

// file is a file, or its deletion, as the page receives it.
type file struct {
	Path string  `json:"path"`
	Rev  int64   `json:"rev,omitempty"`
	Text *string `json:"text,omitempty"` // the beginning of the value
	Hex  *string `json:"hex,omitempty"`  // the beginning of the value in hex, if it is not text
	Len  int     `json:"len,omitempty"`  // size of the whole value in bytes
	Cut  bool    `json:"cut,omitempty"`  // text or hex is only the beginning
	Del  bool    `json:"del,omitempty"`

	origin.JSON // the change's time and author

	// The following fields are set only in the log of changes.
	Command    *command `json:"command,omitempty"`
	Verb       string   `json:"verb,omitempty"`       // the kind of command that made the change
	CommandKey string   `json:"commandKey,omitempty"` // identifies Command: see undo.Command.Key
	Reason     string   `json:"reason,omitempty"`     // the reason that the author gave for the change
	Move       *move    `json:"move,omitempty"`       // set for the first change of each revision of a move
	Lock       string   `json:"lock,omitempty"`       // the lock in whose queue the file is a place

	// OfSession is true if the file is known to have belonged to a session. It is set in the log of changes, and
	// in the walk of a single file.
	OfSession bool `json:"ofSession,omitempty"`

	// The following fields are set only in the page's stream, for instances of services.
	Address string `json:"address,omitempty"` // host:port or host; empty if the value has no address
	Checked bool   `json:"checked,omitempty"` // The service instance has a health check.
}

func newFile(path string, value []byte, rev int64) file {
	text, hexa := previewValue(value)
	return file{Path: path, Rev: rev, Text: text, Hex: hexa, Len: len(value), Cut: len(value) > previewLen}
}

// servicesDir has the registered services. The page shows who has registered or drained each.
const servicesDir = services.DefaultDir + "/"

// newStreamFile returns a file as the stream of the page has it.
func newStreamFile(f *store.File) file {
	to := newPageFile(f)
	path, isUnhealthy := strings.CutPrefix(f.Path, ctl.Unhealthy)
	if !strings.HasPrefix(path, servicesDir) {
		return to
	}

	value, isChecked := services.ParseCheckNote(origin.Note(f.Fields))
	if to.Checked = isChecked; !isUnhealthy {
		value = f.Value
	}
	if in, err := services.ParseInstance(value); err == nil {
		to.Address = in.String()
	}
	return to
}

// newPageFile returns a file for a list, with the time of its last change.
func newPageFile(f *store.File) file {
	to := newFile(f.Path, f.Value, f.Rev)
	if to.JSON = origin.ToJSON(f.Fields); !strings.HasPrefix(strings.TrimPrefix(f.Path, ctl.Drained), servicesDir) {
		to.By = ""
	}
	return to
}

// addTime estimates the time of a change that the store itself has made below ctl.Dir, such as a write
// of ctl.Err. Such a change has no time, so it gets the time of the latest change before it. That is
// close, because each node writes a pulse every second. now is a view of the present.
func (f *file) addTime(now store.View) {
	if f.Time != nil || !ctl.Contains(f.Path) {
		return
	}
	if at := past.TimeUpTo(now, f.Rev); !at.IsZero() {
		f.Time = &at
	}
}

// addFile adds one file to the files event. It begins a new event if none is open.
func (f *frames) addFile(one file) {
	before := ",\ndata: "
	if !f.open {
		before, f.open = "event: files\ndata: [", true
	}
	f.addData(before, one, "")
}

// sendRev tells the page that all files up to here make up the tree at revision rev.
func (f *frames) sendRev(rev int64, epoch string) error {
	return f.sendEvent("rev", fmt.Sprintf("%d@%s", rev, epoch), rev)
}

// addChanges adds a batch, deletions first. Otherwise a new file could collide with a directory of
// the same name that the batch deletes.
func (f *frames) addChanges(changes []store.Event) {
	for _, ev := range changes {
		if ev.Del {
			f.addFile(file{Path: ev.Path, Del: true})
		}
	}
	for _, ev := range changes {
		if !ev.Del {
			f.addFile(newStreamFile(&store.File{Path: ev.Path, Value: ev.Value, Rev: ev.Rev, Fields: ev.Fields}))
		}
	}
}

// previewLen is how many bytes of a value the stream sends.
const previewLen = 200

// previewValue returns the beginning of a value as text if it is readable as text, and else as hex
// digits. The other result is nil.
func previewValue(value []byte) (text, hexa *string) {
	head := value
	if len(head) > previewLen {
		head = trimRune(head[:previewLen])
	}
	if isText(head) {
		return new(string(head)), nil
	}
	return nil, new(hex.EncodeToString(value[:min(len(value), previewLen)]))
}

// trimRune removes an incomplete character from the end of b.
func trimRune(b []byte) []byte {
	for n := 1; n < utf8.UTFMax && n <= len(b); n++ {
		if utf8.RuneStart(b[len(b)-n]) {
			if !utf8.FullRune(b[len(b)-n:]) {
				return b[:len(b)-n]
			}
			break
		}
	}
	return b
}

// isText reports whether b is UTF-8 without control characters other than tab, line feed and
// carriage return.
func isText(b []byte) bool {
	for _, c := range b {
		if c < ' ' && c != '\t' && c != '\n' && c != '\r' {
			return false
		}
	}
	return utf8.Valid(b)
}
