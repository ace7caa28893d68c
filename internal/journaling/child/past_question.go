package child

import "time"

// AnswerCommand is the only argument of the doozer-backup that answers a question.
const AnswerCommand = "answer-node"

// question is about the revision of a time, about the latest change, or else about the files of
// a revision.
type question struct {
	Dir  string    `json:"dir"`
	Time time.Time `json:"time,omitzero"`
	Kept int64     `json:"kept,omitempty"` // with Time: the node has the changes after this revision

	Rev  int64  `json:"rev,omitempty"`
	Area string `json:"area,omitempty"` // of past.Area
	Most int64  `json:"most,omitempty"` // see past.Wanted

	Change bool  `json:"change,omitempty"` // in Area, up to Rev
	After  int64 `json:"after,omitempty"`  // with Change: only later ones count
}

// answer has one of the errors if the journal does not have what the node wants.
type answer struct {
	Rev    int64     `json:"rev,omitempty"`
	Begins time.Time `json:"begins,omitzero"` // the journal begins later, at this time
	Lacks  string    `json:"lacks,omitempty"` // another reason
	Large  bool      `json:"large,omitempty"` // the files have more bytes than the node wants
}
