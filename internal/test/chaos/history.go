package main

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// verb is the kind of an operation.
type verb int

const (
	get verb = iota
	cas      // a SET with a revision
	set      // a SET that replaces any revision
	del
	verbs
)

func (v verb) String() string { return [...]string{"GET", "CAS", "SET", "DEL"}[v] }

// outcome is the result of an operation.
type outcome int

const (
	done    outcome = iota
	refused         // the revision did not match
	unknown         // a write that may take effect at any time after its call, or never
)

func (o outcome) String() string { return [...]string{"done", "refused", "unknown"}[o] }

// never is the return time of an operation of unknown outcome.
const never = math.MaxInt64

// op is an operation on a file, and its result.
type op struct {
	client  int
	node    string // the node that it was sent to
	verb    verb
	path    string
	rev     int64  // of a write: the revision that it compares with
	txn     bool   // sent as a transaction with comparisons and ranges, which the checks treat in the same way
	value   string // of a SET: a unique value; of a GET: the value read
	lasting bool   // of a SET: the file gets a lifetime, which is longer than any run
	durable bool   // the answer of the write was to wait for a majority of the journals

	out     outcome
	at      int64         // of a write that is done: its revision, if the answer has it; of a GET: the file's revision
	call    time.Duration // times of the call and of the return, since the history began
	returns time.Duration
}

func (o op) String() string {
	returns := "never"
	if o.returns != never {
		returns = fmt.Sprintf("%.6f", o.returns.Seconds())
	}
	asked := fmt.Sprintf("%v %s (compares with %d, durable %t) value %q", o.verb, o.path, o.rev, o.durable, o.value)
	return fmt.Sprintf("%.6f %s client %d at %s: %s: %v, revision %d",
		o.call.Seconds(), returns, o.client, o.node, asked, o.out, o.at)
}

// history is what all clients record, on one clock.
type history struct {
	began  time.Time
	ops    notes[op]
	served notes[time.Duration] // when writes of the probes were answered
	grants notes[grant]
	ended  notes[string] // why a program that takes the lock has ended
}

// now returns the time on the history's clock.
func (h *history) now() time.Duration { return time.Since(h.began) }

// notes is a list that is safe for concurrent use.
type notes[T any] struct {
	mu   sync.Mutex
	list []T
}

func (n *notes[T]) add(note T) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.list = append(n.list, note)
}

// take returns the notes so far, and forgets them.
func (n *notes[T]) take() (list []T) {
	n.mu.Lock()
	defer n.mu.Unlock()
	list, n.list = n.list, nil
	return list
}

// keyring names the files that the workers use. The time to check a history can grow exponentially
// with its operations of unknown outcome, so histories must stay short: each file is retired after
// some operations, and a new one takes its place.
type keyring struct {
	mu   sync.Mutex
	keys [ringSize]key
}

type key struct {
	generation int
	ops        int
	unknown    int
}

// A file is retired after this many operations, or after this many of unknown outcome. Operations
// in progress may add a few.
const (
	maxOps     = 150
	maxUnknown = 4
)

// ringSize is how many files are in use at a time.
const ringSize = 8

// nextFile returns the current file at a place in the ring, for one operation.
func (k *keyring) nextFile(i int) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := &k.keys[i]
	if now.ops >= maxOps || now.unknown >= maxUnknown {
		*now = key{generation: now.generation + 1}
	}
	now.ops++
	return fmt.Sprintf("%s%d/%d", tree, i, now.generation)
}

// retireAll replaces all files by new ones.
func (k *keyring) retireAll() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, now := range k.keys {
		k.keys[i] = key{generation: now.generation + 1}
	}
}

// countUnknown counts an operation of unknown outcome.
func (k *keyring) countUnknown(i int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys[i].unknown++
}

// tree is the directory of all these files. The watchers watch everything below it.
const tree = "/chaos/keys/"
