package history

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/ha/doozer/internal/services"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// Pages yields the pages of a log from a filter on.
type Pages func(proto.LogFilter) iter.Seq2[*proto.LogPage, error]

// Command is what a log has of one command: see undo.Command.
type Command struct {
	Rev    int64     `json:"rev"`           // its newest revision
	Time   time.Time `json:"time,omitzero"` // of that revision
	By     string    `json:"by,omitempty"`
	Kind   string    `json:"kind"`  // a subcommand of doozer
	Files  int       `json:"files"` // the number of its changes
	Reason string    `json:"reason,omitempty"`

	of        undo.Command
	sets      int    // among the changes
	drainVerb string // if one of them is of a drain mark
}

// CommandOf returns the command of a change that was read with LogFilter.Detail.
func CommandOf(e proto.LogEntry) undo.Command {
	if e.Detail == nil { // from a node of an older release
		return undo.Command{Rev: e.Rev, Author: e.By}
	}
	return undo.CommandOf(e.Detail.Fields, e.Rev)
}

// addChange counts a change of the revision that c consists of. Not each change has the mark: older
// nodes drop the note of a deletion.
func (c *Command) addChange(e proto.LogEntry) {
	if c.Files++; e.Op == "set" {
		c.sets++
	}
	if c.of.Kind == 0 {
		c.of = CommandOf(e)
	}
	c.drainVerb = cmp.Or(c.drainVerb, services.DrainVerbOf(e.Path, e.Op == "del"))
	c.Time, c.By = cmp.Or(c.Time, e.Time), cmp.Or(c.By, e.By)
}

// kind returns the name of the command's kind. A deletion without an author is an expiry.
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

// revisions yields each revision of a log as a Command. One without Files says that the log has no
// further changes from its Rev on.
func revisions(pages iter.Seq2[*proto.LogPage, error]) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		var c Command // it can continue on the next page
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

// maxWaiting is how many commands wait for a newer one whose beginning the search has not reached.
// Beyond it, the search completes these, and then reads the rest of the log again.
const maxWaiting = 50_000

// Commands yields the commands that have changes in a log, in the order of their newest revisions,
// the newest first. It ends after limit commands, unless that is 0.
func Commands(pages Pages, f proto.LogFilter, limit uint) iter.Seq2[Command, error] {
	return (&grouping{room: maxWaiting, limit: limit}).commands(pages, f)
}

// grouping joins revisions to commands.
type grouping struct {
	room  int  // for waiting
	limit uint // for added; 0: none
	added uint

	namesDrains bool // false for a log of /ctl, which shows the files as such

	waiting []*Command           // not yet yielded, the newest first
	byBegun map[int64][]*Command // those of several revisions that a search may meet again
	begins  []int64              // the keys of byBegun, in ascending order
	resume  int64                // the newest revision for whose command there was no room, or 0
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

// search reads a log until it ends, or until all commands for which there is room were yielded. It
// reports whether the caller wants more.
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

// addRevision adds a revision to its command, or begins a new one if there is room.
func (g *grouping) addRevision(part Command) {
	begun := part.of.Begun
	for _, c := range g.byBegun[begun] {
		if c.of.Is(part.of) {
			c.Files, c.Reason = c.Files+part.Files, cmp.Or(c.Reason, part.Reason)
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

// yieldComplete yields the first waiting commands that can have no change below revision reached.
func (g *grouping) yieldComplete(reached int64, yield func(Command, error) bool) bool {
	for ; len(g.waiting) > 0; g.waiting = g.waiting[1:] {
		c := g.waiting[0]
		if c.of.Begun > 0 && c.of.Begun+1 < reached {
			break
		}
		if c.Kind = c.kind(g.namesDrains); !yield(*c, nil) {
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
