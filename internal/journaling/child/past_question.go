package child

import (
	"time"

	"github.com/ha/doozer/internal/past"
)

// AnswerCommand is the only argument of the doozer-backup that answers a question.
const AnswerCommand = "answer-node"

// question is a node's request to a child that reads the journal. It asks for the log (Log), the latest
// change (Change), the revision at a time (Time), or else the files at revision Rev.
type question struct {
	Dir  string    `json:"dir"`
	Time time.Time `json:"time,omitzero"`
	// Kept is set in a question for the revision at a time. The node's history in memory has the changes
	// after revision Kept, so the journal may lack them.
	Kept int64 `json:"kept,omitempty"`

	Rev  int64  `json:"rev,omitempty"`
	Area string `json:"area,omitempty"` // the files in question, as the text of a past.Area
	Most int64  `json:"most,omitempty"` // the size limit for the returned files, in bytes

	// Parts says that the node accepts the files in parts. The wanted part begins after AfterPath.
	// Without Parts the child refuses: the node is too old, and would take a part for all files.
	Parts     bool   `json:"parts,omitempty"`
	AfterPath string `json:"after_path,omitempty"`

	Change bool  `json:"change,omitempty"` // asks for the latest change in Area up to Rev
	After  int64 `json:"after,omitempty"`  // If the field Change is true, the search begins after this revision.

	Log *past.LogQuery `json:"log,omitempty"`
}

// answer is the child's reply to a question. Begins, Lacks or Large is set if the journal cannot provide
// what the node wants. Spaces may precede the JSON, as signs of progress.
type answer struct {
	Rev    int64     `json:"rev,omitempty"`
	Last   string    `json:"last,omitempty"`  // the path at which this part of the files ends, or "" in the last part
	Begins time.Time `json:"begins,omitzero"` // when the journal begins, if the question is about an earlier time
	Lacks  string    `json:"lacks,omitempty"` // why the journal cannot answer, unless Begins or Large says so
	// Large means that the files exceed the size limit, and cannot be sent in parts.
	Large bool `json:"large,omitempty"`

	Log *past.LogPart `json:"log,omitempty"`
}
