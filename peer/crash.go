package peer

import (
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// All nodes apply the same changes, so a bug in applying one of them ends all nodes. That change never
// reaches a journal. The operator needs its paths and its author to keep it from coming back.

// Crash describes a panic in applying a change. It has no value of a file.
type Crash struct {
	Panic string // the argument of the panic
	Stack string

	// Rev is the revision of the change. If the panic did not arise in one change, Rev is that of the
	// first change of a batch, and the other fields cover the batch.
	Rev     int64
	Paths   []string // the changed files and ranges, and then the checked ones
	Omitted int      // how many more paths there are
	Authors []string // "user@address", an address, or "the cluster"
}

// maxCrashBytes limits the paths of a Crash, so that they fit into one line of a log.
const maxCrashBytes = 16 << 10

// Log passes two lines to log: the panic, and then the change.
func (c *Crash) Log(log func(msg string, args ...any)) {
	log("panic", "why", c.Panic, "stack", c.Stack)
	log("the node ends, because of a bug in applying a change: see doozer help doc/recover-rare.md#nodes-crash-at-a-change",
		"rev", c.Rev, "paths", c.Paths, "more_paths", c.Omitted, "authors", c.Authors)
}

// reportPanic reports a panic in applying entries, and lets it continue. It has to be deferred.
func (a *applier) reportPanic(entries []consensus.Entry) {
	why := recover()
	if why == nil {
		return
	}
	c := describeEntries(entries, a.st.Applying())
	c.Panic, c.Stack = fmt.Sprint(why), string(debug.Stack())
	if a.onCrash != nil {
		a.onCrash(c)
	} else {
		c.Log(a.log.Error)
	}
	panic(why)
}

// describeEntries describes the entry with the given seqn, or all entries if seqn is 0.
func describeEntries(entries []consensus.Entry, seqn int64) *Crash {
	c := new(Crash)
	var changed, checked []string
	for _, e := range entries {
		if seqn != 0 && e.Seqn != seqn {
			continue
		}
		if c.Rev == 0 {
			c.Rev = e.Seqn
		}
		for _, s := range decodeSafely(e.Value) {
			if s.Kind.IsCheck() {
				checked = append(checked, s.Path)
				continue
			}
			changed = append(changed, s.Path)
			if author := authorOf(&s); !slices.Contains(c.Authors, author) {
				c.Authors = append(c.Authors, author)
			}
		}
	}

	size, seen := 0, make(map[string]bool)
	for _, path := range append(changed, checked...) {
		if seen[path] {
			continue
		}
		seen[path] = true
		if size += len(path) + 1; size <= maxCrashBytes {
			c.Paths = append(c.Paths, path)
		} else {
			c.Omitted++
		}
	}
	return c
}

// decodeSafely returns the steps of a mutation, or none if the bug is in decoding it.
func decodeSafely(mutation []byte) []store.Step {
	defer func() { _ = recover() }()
	steps, _ := store.DecodeSteps(mutation)
	return steps
}

// authorOf names the author of a change. The changes of nodes have a time, but no author.
func authorOf(s *store.Step) string {
	switch from := origin.Of(s.Fields); {
	case from.Author != "":
		return from.Author
	case from.Time.IsZero():
		return "unknown"
	}
	return "the cluster"
}
