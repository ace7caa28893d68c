package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

// Goal is the state that the files of one root are brought to.
type Goal struct {
	Root     string
	Is, Was  Tree
	Now      int64    // the revision of Is
	Rev      int64    // the revision of Was; 0: it is not from this cluster
	IsImport bool     // Was is a new state, and no earlier one
	Begun    int64    // of the interrupted undo that the goal continues; 0: none
	Remarks  []string // for the user, on how the goal was chosen

	wants func(Change) bool // which of the differences; nil: all

	// Those of a goal without a Mistake. Was then has only the selected files, and Rev is the
	// revision before the first of their changes.
	selected map[string]int64 // the revision of each file's first change; nil: all files count
	changed  []string         // see Plan.Changed
}

// IsSelective reports whether the goal keeps later changes, so that it is not the state of Rev.
func (g *Goal) IsSelective() bool { return g.selected != nil }

// ReadPresent reads the state of a revision as the present one.
func (g *Goal) ReadPresent(ctx context.Context, src Source, now int64) (err error) {
	g.Is, g.Now = nil, now
	if now > 0 {
		g.Is, err = ReadTree(ctx, src, g.Root, now)
	}
	return err
}

// GoBackTo reads the state of a revision as the goal.
func (g *Goal) GoBackTo(ctx context.Context, src Source, rev int64) (err error) {
	if g.Was == nil || g.Rev != rev {
		g.Rev = rev
		g.Was, err = ReadTree(ctx, src, g.Root, rev)
	}
	return err
}

// Plan returns the changes that reach the goal. A file of a session is left out of a directory, but
// cannot be what the user asks for: that is a *SessionError.
func (g *Goal) Plan() (Plan, error) {
	p := g.compare()
	if g.IsFile() && !p.differs() {
		return p, g.refuseSession(g.Root)
	}
	return p, nil
}

func (g *Goal) compare() Plan {
	p := Compare(g.Is, g.Was)
	if g.wants != nil {
		p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool { return !g.wants(c) })
	}

	if g.IsSelective() {
		p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool { return g.selected[c.Path] == 0 })
		p.Sessions = slices.DeleteFunc(p.Sessions, func(path string) bool { return g.selected[path] == 0 })
		p.Changed = g.changed
	}

	m := Mark{IsUndo: !g.IsImport, depth: depthOf(PathOf(g.Root))}
	if !IsGlob(g.Root) && !g.IsSelective() {
		m.goal = g.Rev
	}
	for i := range p.Changes {
		p.Changes[i].mark = m
	}
	return p
}

// IsFile reports whether the root is the path of a file, or was.
func (g *Goal) IsFile() bool { return g.Is[g.Root].Exists() || g.Was[g.Root].Exists() }

func (g *Goal) remark(format string, args ...any) {
	g.Remarks = append(g.Remarks, fmt.Sprintf(format, args...))
}

// SessionError says that the only file to bring back belongs to a session, or did.
type SessionError struct{ Path, Session string }

func (e *SessionError) Error() string {
	return fmt.Sprintf("%s belongs to session %s, which alone decides about it", e.Path, e.Session)
}

// refuseSession returns an error if the file at a path belongs to a session, or did.
func (g *Goal) refuseSession(path string) error {
	owner := cmp.Or(g.Is[path].Session, g.Was[path].Session)
	if owner == "" {
		return nil
	}
	return &SessionError{path, owner}
}

// historyGlob matches all files of the root. Its path can have been both a file and a directory.
func (g *Goal) historyGlob() string { return PathOf(g.Root) + "**" }

// findDeletions returns the deletions of the files that the goal brings back, by path, as far as
// they are among some events, of which the newest comes first.
func (g *Goal) findDeletions(events iter.Seq2[Event, error]) (map[string]Event, error) {
	sought := make(map[string]bool)
	for path, f := range g.Was {
		if !g.Is[path].Exists() && f.Session == "" {
			sought[path] = true
		}
	}
	if len(sought) == 0 {
		return nil, nil
	}

	found := make(map[string]Event)
	for ev, err := range events {
		if err != nil && !errors.Is(err, store.ErrTooLate) {
			return nil, err
		}
		if sought[ev.Path] {
			found[ev.Path] = ev
			delete(sought, ev.Path)
		}
		if len(sought) == 0 {
			break
		}
	}
	return found, nil
}

// maxAuthors is how many authors Authors names.
const maxAuthors = 20

// Authors names the clients that have last written or deleted the files of some changes, as in
// "ann@10.0.0.7 (2 files), bob@10.0.0.8 (1 file)". It returns "" if none is known.
func Authors(ctx context.Context, src Source, goals []*Goal, changes []Change) string {
	deletions := make(map[string]Event)
	if slices.ContainsFunc(changes, func(c Change) bool { return !c.Is.Exists() }) {
		for _, g := range goals {
			// An error only makes an author unknown, which must not prevent an undo.
			last, _ := src.LastChange(ctx, PathOf(g.Root))
			if last <= g.Rev {
				continue
			}
			// For a file that never existed, readEvents would search the whole journal.
			found, _ := g.findDeletions(src.History(ctx, g.historyGlob(), g.Rev+1, last))
			maps.Copy(deletions, found)
		}
	}

	files := make(map[string]int)
	for _, c := range changes {
		files[cmp.Or(origin.Of(c.Is.Fields).Author, origin.Of(deletions[c.Path].Fields).Author)]++
	}
	if files[""] == len(changes) {
		return ""
	}

	var texts []string
	for _, author := range slices.Sorted(maps.Keys(files)) {
		if len(texts) == maxAuthors {
			texts = append(texts, fmt.Sprintf("and %d more", len(files)-maxAuthors))
			break
		}
		texts = append(texts, fmt.Sprintf("%s (%s)", cmp.Or(author, "unknown"), plural(files[author], "file")))
	}
	return strings.Join(texts, ", ")
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
