package history

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// Pages returns an iterator over the pages of the change log that match a filter.
type Pages func(proto.LogFilter) iter.Seq2[*proto.LogPage, error]

// Command summarizes the log entries of one command, such as an import: see undo.Command.
type Command struct {
	Rev    int64     `json:"rev"`           // its newest revision
	Time   time.Time `json:"time,omitzero"` // the time of revision Rev
	By     string    `json:"by,omitempty"`
	Kind   string    `json:"kind"`  // the kind of command, such as "set", "import" or "undo"
	Files  int       `json:"files"` // the number of its changes; the two of a moved file count once
	Reason string    `json:"reason,omitempty"`

	of        undo.Command
	sets      int    // how many of the changes are writes, and not deletions
	drainVerb string // "drain" or "undrain" if the command has changed a drain mark
}

// CommandOf returns the command of a change that was read with LogFilter.Detail.
func CommandOf(e proto.LogEntry) undo.Command { return undo.CommandOf(fieldsOf(e), e.Rev) }

// fieldsOf returns the metadata of a change, or nil if it was read without LogFilter.Detail.
func fieldsOf(e proto.LogEntry) []byte {
	if e.Detail == nil {
		return nil
	}
	return e.Detail.Fields
}

// addChange adds a change to c, which so far covers a single revision. Not every change has the
// undo.Mark, because stored deletions from release 1.0.0 lack it.
func (c *Command) addChange(e proto.LogEntry) {
	if c.Files++; e.Op == "set" {
		c.sets++
	}
	if c.of.Kind == 0 {
		c.of = CommandOf(e)
	}
	c.drainVerb = cmp.Or(c.drainVerb, DrainVerbOf(e))
	c.Time, c.By = cmp.Or(c.Time, e.Time), cmp.Or(c.By, e.By)
}

// DrainVerbOf returns "drain" or "undrain" for the change of a drain mark, and "" for other files. Without
// the entry's Detail, an undrain that leaves another drain counts as a drain.
func DrainVerbOf(e proto.LogEntry) string {
	return services.DrainVerbOf(e.Path, e.Op == "del", fieldsOf(e))
}

// kind returns the name of the command's kind, such as "import" or "txn". Several deletions without an
// author are an expiry, and so are named "del" instead of "txn".
func (c *Command) kind(namesDrains bool) string {
	switch {
	case c.of.Kind != 0:
		return c.of.Kind.String()
	case c.drainVerb != "" && namesDrains:
		return c.drainVerb
	case c.sets == 0 && (c.Files == 1 || c.By == ""):
		return "del"
	case c.Files == 1:
		return "set"
	}
	return "txn"
}

// countFiles returns the number of files of a complete command, as the web UI counts them. A filter, or the rules of
// the user, can hide either path of a moved file. An undo can also restore files that a move had replaced.
func (c *Command) countFiles() int {
	if c.of.IsMove() && (c.of.Kind == undo.Move || c.Files == 2*c.sets) {
		return max(c.sets, c.Files-c.sets)
	}
	return c.Files
}

// revisions yields each revision of a log as a Command, newest first. A Command with Files == 0 only
// reports progress: all changes from its Rev on have been yielded.
func revisions(pages iter.Seq2[*proto.LogPage, error]) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		var c Command // the current revision, which can continue on the next page
		flush := func() bool {
			whole := c
			c = Command{}
			return whole.Files == 0 || yield(whole, nil)
		}
		for page, err := range pages {
			if err != nil {
				yield(Command{}, err)
				return
			}
			for _, e := range page.Changes {
				if e.Rev != c.Rev && !flush() {
					return
				}
				c.Rev, c.Reason = e.Rev, cmp.Or(c.Reason, page.Reasons[e.Rev])
				c.addChange(e)
			}
			if page.Next > 0 && (!flush() || !yield(Command{Rev: page.Next}, nil)) {
				return
			}
		}
		flush()
	}
}

// maxWaiting limits how many commands are buffered while the search has not yet reached the first
// revision of a newer command. At the limit, the search completes the buffered commands, and then reads
// the rest of the log again.
const maxWaiting = 50_000

// Commands yields the commands that have changes in a log, in the order of their newest revisions,
// the newest first. It ends after limit commands, unless that is 0.
func Commands(pages Pages, f proto.LogFilter, limit uint) iter.Seq2[Command, error] {
	return (&grouping{room: maxWaiting, limit: limit}).commands(pages, f)
}

// grouping merges the revisions that belong to the same command.
type grouping struct {
	room  int  // the most commands that may be buffered in g.waiting
	limit uint // the maximum number of commands to yield, or 0 for all
	added uint

	namesDrains bool // label drains as "drain" and "undrain"; false for a log of /ctl

	waiting []*Command // the commands that are not yet yielded, newest first
	// byBegun holds the commands that may have further revisions, by the revision before their first
	// write.
	byBegun map[int64][]*Command
	begins  []int64 // the keys of byBegun, in ascending order
	resume  int64   // where the next pass starts: the newest revision that did not fit, or 0
}

func (g *grouping) commands(pages Pages, f proto.LogFilter) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		f.Detail, g.byBegun, g.namesDrains = 1, make(map[int64][]*Command), f.Clients
		for g.search(pages(f), yield) && g.resume > 0 && !g.hasAll() {
			f.To, f.Skip, g.resume = g.resume, 0, 0
		}
	}
}

func (g *grouping) hasAll() bool { return g.limit > 0 && g.added == g.limit }

// search makes one pass over a log, until the log ends or all commands that the pass could buffer have
// been yielded. It returns false after an error, or if yield has returned false.
func (g *grouping) search(pages iter.Seq2[*proto.LogPage, error], yield func(Command, error) bool) bool {
	for part, err := range revisions(pages) {
		if err != nil {
			yield(Command{}, err)
			return false
		}
		if part.Files > 0 {
			g.addRevision(part)
		}
		if !g.yieldComplete(part.Rev, yield) {
			return false
		}
		if g.resume == 0 {
			g.forgetFrom(part.Rev)
		}
		if len(g.waiting) == 0 && (g.resume > 0 || g.hasAll()) {
			return true
		}
	}
	return g.yieldComplete(0, yield)
}

// addRevision merges the changes of one revision into the command that they belong to. If that command
// is new, it is added to g.waiting, unless a limit has been reached. g.resume then records where to
// continue.
func (g *grouping) addRevision(part Command) {
	begun := part.of.Begun
	for _, c := range g.byBegun[begun] {
		if c.of.Is(part.of) {
			c.Files, c.sets, c.Reason = c.Files+part.Files, c.sets+part.sets, cmp.Or(c.Reason, part.Reason)
			return
		}
	}
	if g.resume > 0 || len(g.waiting) == g.room || g.hasAll() {
		g.resume = cmp.Or(g.resume, part.Rev)
		return
	}

	g.waiting, g.added = append(g.waiting, &part), g.added+1
	if begun > 0 {
		g.byBegun[begun] = append(g.byBegun[begun], &part)
		if i, has := slices.BinarySearch(g.begins, begun); !has {
			g.begins = slices.Insert(g.begins, i, begun)
		}
	}
}

// yieldComplete yields commands from the front of g.waiting, and stops at the first one that may have
// unread changes. The log is read backwards, and the parameter reached is the lowest revision read so
// far.
func (g *grouping) yieldComplete(reached int64, yield func(Command, error) bool) bool {
	for ; len(g.waiting) > 0; g.waiting = g.waiting[1:] {
		c := g.waiting[0]
		if c.of.Begun > 0 && c.of.Begun+1 < reached {
			break
		}
		whole := *c
		if whole.Kind, whole.Files = c.kind(g.namesDrains), c.countFiles(); !yield(whole, nil) {
			return false
		}
	}
	return true
}

// forgetFrom forgets the commands that began at or after a revision.
func (g *grouping) forgetFrom(rev int64) {
	i, _ := slices.BinarySearch(g.begins, rev)
	for _, begun := range g.begins[i:] {
		delete(g.byBegun, begun)
	}
	g.begins = g.begins[:i]
}
