package child

import (
	"time"

	"github.com/ha/doozer/internal/past"
)

// AnswerCommand is the only argument of the doozer-backup that answers a question.
const AnswerCommand = "answer-node"

// question is about the revision of a time, about the latest change, about the log, or else about
// the files of a revision.
type question struct {
	Dir  string    `json:"dir"`
	Time time.Time `json:"time,omitzero"`
	Kept int64     `json:"kept,omitempty"` // with Time: the node has the changes after this revision

	Rev  int64  `json:"rev,omitempty"`
	Area string `json:"area,omitempty"` // of past.Area
	Most int64  `json:"most,omitempty"` // see past.Wanted

	// Parts says that the node takes a part of the files, which begins after AfterPath. An older node
	// needs all of them at once, and all links. It still runs after a new package was installed.
	Parts     bool   `json:"parts,omitempty"`
	AfterPath string `json:"after_path,omitempty"`

	Change bool  `json:"change,omitempty"` // in Area, up to Rev
	After  int64 `json:"after,omitempty"`  // with Change: only later ones count

	Log *past.LogQuery `json:"log,omitempty"`
}

// answer has one of the errors if the journal does not have what the node wants. Spaces
// come before it, as signs of progress.
type answer struct {
	Rev    int64     `json:"rev,omitempty"`
	Last   string    `json:"last,omitempty"`  // see past.Journal.Files
	Begins time.Time `json:"begins,omitzero"` // the journal begins later, at this time
	Lacks  string    `json:"lacks,omitempty"` // another reason
	Large  bool      `json:"large,omitempty"` // the files do not fit, and one side knows no parts

	Log *past.LogPart `json:"log,omitempty"`
}
