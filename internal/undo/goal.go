package undo

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/meta/origin"
)

// Goal holds the present files of one root (Is), and the files that the root should have (Want).
type Goal struct {
	Root     string
	Is, Want Tree
	Now      int64    // the revision of Is
	Rev      int64    // the revision of Want, or 0 if Want is not from this cluster
	Saved    int64    // the revision of Want in a backup or a snapshot
	Change   int64    // a revision of the command to undo, or 0 if the goal is not to undo one command
	Deletes  bool     // an import or a copy deletes some of the present files
	Remarks  []string // messages for the user on how the goal was chosen

	// UnsureRun is a revision of an earlier run of the same command. Resume sets it if it cannot find out
	// whether that run was finished.
	UnsureRun int64

	mark   Mark // identifies the undo in its writes, if it reverts only selected changes
	isLast bool // the goal undoes the last command at Root: see BeforeLastChange

	// The next two fields are set only if the goal continues an interrupted undo.
	scopes []string        // the parts of Root that the goal may write; nil means all of Root
	spared map[string]bool // the files to skip, because other commands changed them while the interrupted undo ran

	// selected holds the changes that a selective goal reverts. Want then has only the files of these
	// changes, and Rev is the revision before the first of them. If selected is nil, the goal reverts all
	// changes since Rev.
	selected *selection

	// branches are the only paths below Root that Is and Want cover. If nil, they cover all of Root.
	branches []string
}

// IsSelective reports whether the goal reverts only selected changes, and not everything since g.Rev.
func (g *Goal) IsSelective() bool { return g.selected != nil }

// SelectedFiles returns the files of the changes that a selective goal reverts, in any order, or else nil.
func (g *Goal) SelectedFiles() []string {
	if !g.IsSelective() {
		return nil
	}
	return slices.Collect(maps.Keys(g.selected.streaks))
}

// Paths returns the path arguments with which "doozer undo" would cover the files of this goal.
func (g *Goal) Paths() []string {
	switch {
	case g.scopes != nil:
		return g.scopes
	case g.IsSelective():
		return []string{g.selected.named}
	}
	return []string{g.Root}
}

// covers reports whether the goal may write a file of its root.
func (g *Goal) covers(path string) bool {
	hasPath := func(scope string) bool { return Contains(scope, path) }
	return !g.spared[path] && (g.scopes == nil || slices.ContainsFunc(g.scopes, hasPath))
}

// ReadPresent reads the files at revision now into g.Is.
func (g *Goal) ReadPresent(ctx context.Context, src Source, now int64) (err error) {
	g.Is, g.Now = nil, now
	if now > 0 {
		g.Is, err = g.readTree(ctx, src, now)
	}
	return err
}

// GoBackTo reads the files at revision rev into g.Want.
func (g *Goal) GoBackTo(ctx context.Context, src Source, rev int64) (err error) {
	if g.Want == nil || g.Rev != rev {
		g.Rev = rev
		g.Want, err = g.readTree(ctx, src, rev)
	}
	return err
}

// PlanOf returns the changes that reach the goals. It skips the files of sessions in a directory. If a
// root is itself such a file, and there is nothing else to do for it, the error is a *SessionError.
func PlanOf(goals ...*Goal) (all Plan, err error) {
	selected := 0 // counted to allocate all.Changes only once, because a Change is large
	for _, g := range goals {
		if g.IsSelective() {
			selected += len(g.selected.paths)
		}
	}
	all.Changes = make([]Change, 0, selected)

	for _, g := range goals {
		p := g.compare(all.Changes[len(all.Changes):])
		if len(all.Changes) == 0 {
			all.Changes = p.Changes
		} else {
			all.Changes = append(all.Changes, p.Changes...)
		}
		all.Sessions = append(all.Sessions, p.Sessions...)
		all.Blocked = append(all.Blocked, p.Blocked...)
		all.Changed = append(all.Changed, p.Changed...)
		if g.IsFile() && !p.differs() {
			err = cmp.Or(err, g.refuseSession(g.Root))
		}
	}
	return all, err
}

// compare returns the plan that leads from g.Is to g.Want. The slice room is an optional buffer for the
// plan's changes.
func (g *Goal) compare(room []Change) (p Plan) {
	if g.IsSelective() {
		p = compare(room, g.selected.paths, g.Is, g.Want, LeaveSessions)
		p.Changed = g.selected.changed
	} else {
		p = Compare(g.Is, g.Want)
	}
	depth := depthOf(PathOf(g.Root))
	if g.spared != nil {
		p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool { return !g.covers(c.Path) })
	}
	for i := range p.Changes {
		p.Changes[i].depth = depth
		if g.IsSelective() {
			p.Changes[i].streak = g.selected.streaks[p.Changes[i].Path]
		}
	}
	return p
}

// MarkOf returns the Mark that identifies the writes of an undo with these goals. isOne is false if the
// goals take back different commands, so that no single command line describes them.
func MarkOf(goals []*Goal) (m Mark, isOne bool) {
	var ids []any
	var named []string
	isOne = true
	for i, g := range goals {
		own := g.mark
		if !g.IsSelective() {
			own = NewMark(Undo, "to", cmp.Or(g.Rev, g.Saved))
			own.goal = g.Rev
		}
		named = append(named, g.Paths()...)
		ids = append(ids, own.id)
		if i > 0 && own.id != m.id {
			isOne = false
		}
		m = own
	}
	if !isOne {
		return NewMark(Undo, ids...), false
	}
	m.named = named
	return m, true
}

// IsFile reports whether the root is the path of a file, or was.
func (g *Goal) IsFile() bool { return g.Is[g.Root].Exists() || g.Want[g.Root].Exists() }

// HasOrdinaryFiles reports whether the changes that a selective goal takes back concern a file that
// belongs to no session, either before these changes or now.
func (g *Goal) HasOrdinaryFiles() bool {
	for path := range g.selected.streaks {
		if g.Want[path].isOrdinary() || g.Is[path].isOrdinary() {
			return true
		}
	}
	return false
}

func (g *Goal) remark(format string, args ...any) {
	g.Remarks = append(g.Remarks, fmt.Sprintf(format, args...))
}

// SessionError says that an undo or a move is refused because a file belongs to a session, or once did.
type SessionError struct{ Path, Session string }

func (e *SessionError) Error() string {
	return fmt.Sprintf("%s belongs to session %s, and the files of sessions cannot be restored or moved", e.Path, e.Session)
}

// refuseSession returns an error if the file at a path belongs to a session, or did.
func (g *Goal) refuseSession(path string) error {
	owner := cmp.Or(g.Is[path].Session, g.Want[path].Session)
	if owner == "" {
		return nil
	}
	return &SessionError{path, owner}
}

// findDeleters records in authors, by path, who has deleted each file that the goal restores, as far as
// the history shows it. An error only leaves an author unknown, and must not prevent an undo.
func (g *Goal) findDeleters(ctx context.Context, src Source, authors map[string]string) {
	sought := make(map[string]bool)
	for path, f := range g.Want {
		if f.isOrdinary() && !g.Is[path].Exists() {
			sought[path] = true
		}
	}
	if len(sought) == 0 {
		return
	}
	last, _ := src.LastChange(ctx, PathOf(g.Root))
	if last <= g.Rev {
		return
	}

	// Search only the history. For a file that never existed, readEvents would search the whole journal.
	for ev := range src.History(ctx, historyGlob(g.Root), g.Rev+1, last) {
		if sought[ev.Path] {
			authors[ev.Path] = origin.Of(ev.Fields).Author
			delete(sought, ev.Path)
		}
		if len(sought) == 0 {
			return
		}
	}
}

// maxAuthors is how many authors Authors names.
const maxAuthors = 20

// Authors names the clients that have last written or deleted the files of some changes, as in
// "ann@10.0.0.7 (2 files), bob@10.0.0.8 (1 file)". It returns "" if none is known.
func Authors(ctx context.Context, src Source, goals []*Goal, changes []Change) string {
	deleters := sync.OnceValue(func() map[string]string {
		authors := make(map[string]string)
		for _, g := range goals {
			g.findDeleters(ctx, src, authors)
		}
		return authors
	})
	files := make(map[string]int)
	var last File // the file from which author was parsed
	author := ""
	for i := range changes {
		c := &changes[i]
		if c.Is.Rev != last.Rev {
			last, author = c.Is, origin.Of(c.Is.Fields).Author
		}
		switch {
		case c.Is.Exists():
			files[author]++
		case c.streak != nil:
			files[c.streak.author]++
		default:
			files[deleters()[c.Path]]++
		}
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
