package consistency

import (
	"fmt"
	"math"
	"time"
)

// Verb is the kind of an operation.
type Verb int

const (
	Get Verb = iota
	Cas      // a SET with a revision
	Set      // a SET that replaces any revision
	Del
	verbs
)

func (v Verb) String() string { return [...]string{"GET", "CAS", "SET", "DEL"}[v] }

// Outcome is the result of an operation.
type Outcome int

const (
	Done    Outcome = iota
	Refused         // the revision did not match
	Unknown         // a write that may take effect at any time after its call, or never
)

func (o Outcome) String() string { return [...]string{"done", "refused", "unknown"}[o] }

// Never is the return time of an operation of unknown outcome.
const Never = math.MaxInt64

// Op is an operation on a file, and its result.
type Op struct {
	Client  int
	Node    string // the node that it was sent to
	Verb    Verb
	Path    string
	Rev     int64  // of a write: the revision that it compares with
	txn     bool   // sent as a transaction with comparisons and ranges, which the checks treat in the same way
	Value   string // of a SET: a unique value; of a GET: the value read
	lasting bool   // of a SET: the file gets a lifetime, which is longer than any run
	Durable bool   // the answer of the write was to wait for a majority of the journals

	Out     Outcome
	At      int64         // of a write that is done: its revision, if the answer has it; of a GET: the file's revision
	Call    time.Duration // times of the call and of the return, since the history began
	Returns time.Duration
}

func (o Op) String() string {
	returns := "never"
	if o.Returns != Never {
		returns = fmt.Sprintf("%.6f", o.Returns.Seconds())
	}
	asked := fmt.Sprintf("%v %s (compares with %d, durable %t) value %q", o.Verb, o.Path, o.Rev, o.Durable, o.Value)
	return fmt.Sprintf("%.6f %s client %d at %s: %s: %v, revision %d",
		o.Call.Seconds(), returns, o.Client, o.Node, asked, o.Out, o.At)
}
