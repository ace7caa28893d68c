package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/origin"
)

// goal is what one path of the command line is brought back to.
type goal struct {
	root    string
	is, was Tree
	rev     int64             // of was; 0: it is not from this cluster
	wants   func(change) bool // which of the differences; nil: all
}

// plan returns the changes that reach the goal.
func (g *goal) plan() plan {
	p := compare(g.is, g.was)
	if g.wants != nil {
		p.changes = slices.DeleteFunc(p.changes, func(c change) bool { return !g.wants(c) })
	}
	for i := range p.changes {
		p.changes[i].mark = mark{isUndo: true, goal: g.rev, depth: depthOf(g.root)}
	}
	return p
}

func (g *goal) differs() bool {
	p := g.plan()
	return p.differs()
}

// isFile reports whether the path is that of a file, or was.
func (g *goal) isFile() bool { return g.is[g.root].exists() || g.was[g.root].exists() }

// refuseSession returns an error if the file at a path belongs to a session, or did.
func (g *goal) refuseSession(path string) error {
	if owner := cmp.Or(g.is[path].Session, g.was[path].Session); owner != "" {
		return cli.Usagef("%s belongs to session %s, which alone decides about it: nothing was written", path, owner)
	}
	return nil
}

// goBackTo reads the state of a revision as the goal.
func (g *goal) goBackTo(ctx context.Context, c *client.Client, rev int64) (err error) {
	if g.was == nil || g.rev != rev {
		g.rev = rev
		g.was, err = readTree(ctx, c, g.root, rev)
	}
	return err
}

// mostSkipped is how many writes without an effect are examined in the search for the last change.
// Beyond it, the user has to name a time.
const mostSkipped = 2000

// findLastChange returns the state of a path before its last change. Writes of the same value, and
// files of sessions, are no changes. All writes of one import or undo are one.
func (cmd *Command) findLastChange(ctx context.Context, root string) (*goal, error) {
	g, last, err := cmd.readPresent(ctx, root)
	if err == nil {
		err = g.goBackTo(ctx, cmd.Client, last-1)
	}
	if err != nil {
		return nil, err
	}
	if g.isFile() {
		return g, cmd.skipSameValues(ctx, g)
	}

	ev, err := cmd.findLastEvent(ctx, g, last)
	if errors.Is(err, client.ErrTooLate) {
		if p := g.plan(); len(p.sessions) > 0 {
			err = fmt.Errorf("the history has only changes of sessions (-at names an earlier time): %w",
				g.refuseSession(p.sessions[0]))
		}
	}
	if err != nil {
		return nil, err
	}
	m := markIn(ev.Fields, ev.Rev)
	if m.begun > 0 {
		err = cmd.takeWholeCommand(ctx, g, m, ev)
	} else {
		err = g.goBackTo(ctx, cmd.Client, ev.Rev-1)
	}
	if err != nil || m.isUndo {
		return g, err
	}

	// One action of a person can be several changes: an import that was repeated, or a script.
	if before := importJustBefore(g.was); before > 0 {
		cmd.report("the change before that is an import, which stays. To take back both: doozer undo -r %d %s",
			before, root)
	} else if n, before := writtenJustBefore(g.is, ev); n > 0 && m.begun == 0 {
		cmd.report("%s had written %s just before. To take back all: doozer undo -r %d %s",
			origin.Of(ev.Fields).Author, cli.Plural(n, "other file", "other files"), before, root)
	}
	return g, nil
}

// readPresent reads the files of a path, and returns the revision of their latest write or
// deletion.
func (cmd *Command) readPresent(ctx context.Context, root string) (g *goal, last int64, err error) {
	now, err := cmd.Client.Rev(ctx)
	if err == nil {
		_, last, err = cmd.Client.Stat(ctx, root)
	}
	if err == nil && last <= 0 {
		last, err = cmd.Client.LastChange(ctx, root)
	}
	if errors.Is(err, client.ErrNoEnt) {
		return nil, 0, refusalf(client.ErrNoEnt,
			"%s: %v, and neither the history nor the journal of the node has its deletion", root, client.ErrNoEnt)
	}
	if err != nil {
		return nil, 0, err
	}

	g = &goal{root: root}
	g.is, err = readTree(ctx, cmd.Client, root, max(now, last))
	return g, last, err
}

// skipSameValues goes back until a file had another value or lifetime.
func (cmd *Command) skipSameValues(ctx context.Context, g *goal) error {
	for skipped := 0; g.is[g.root].Session == "" && g.is[g.root].equals(g.was[g.root]); skipped++ {
		err := g.goBackTo(ctx, cmd.Client, g.was[g.root].Rev-1)
		if errors.Is(err, client.ErrTooLate) || skipped == mostSkipped {
			return errNoChange(g.root)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func errNoChange(root string) error {
	return refusalf(client.ErrTooLate, "%s: its latest writes have left the values as they were, or concern sessions, "+
		"and no earlier change was found. Nothing was written: name a time, as in doozer undo -at 1h %[1]s", root)
}

// findLastEvent returns the latest change below a directory that has made a difference. g has the
// state before last, which is the latest revision of any change there.
func (cmd *Command) findLastEvent(ctx context.Context, g *goal, last int64) (client.Event, error) {
	if g.differs() {
		for path, f := range g.is {
			if f.Rev == last {
				return client.Event{Path: path, Rev: last, Fields: f.Fields}, nil
			}
		}
		events, err := readEvents(ctx, cmd.Client, g.root, last, last)
		if len(events) > 0 {
			return events[0], nil
		}
		if errors.Is(err, client.ErrTooLate) { // only the journal has the deletion
			err = nil
		}
		return client.Event{Rev: last}, err
	}

	skipped := 0
	for upTo, span := last, int64(256); ; span *= 8 {
		from := max(1, upTo-span)
		events, err := readEvents(ctx, cmd.Client, g.root, from, upTo)
		isAll := from == 1
		if first, ok := client.FirstKept(err); ok && first < upTo {
			// The history moves on meanwhile.
			events, err = readEvents(ctx, cmd.Client, g.root, first+min(256, (upTo-first)/16), upTo)
			isAll = true
		}
		if err != nil && !errors.Is(err, client.ErrTooLate) {
			return client.Event{}, err
		}
		isAll = isAll || err != nil

		for _, ev := range slices.Backward(events) {
			if ev.Rev == upTo || g.is[ev.Path].Session != "" {
				continue
			}
			before, err := readTree(ctx, cmd.Client, ev.Path, ev.Rev-1)
			if err != nil {
				return client.Event{}, err
			}
			if p := compare(Tree{ev.Path: g.is[ev.Path]}, Tree{ev.Path: before[ev.Path]}); p.differs() {
				return ev, nil
			}
			if skipped++; skipped == mostSkipped {
				return client.Event{}, errNoChange(g.root)
			}
		}

		if isAll {
			return client.Event{}, errNoChange(g.root)
		}
		if len(events) > 0 {
			upTo = events[0].Rev
		}
	}
}

// historyTime limits the wait for changes that have already happened.
const historyTime = time.Minute

// readEvents returns the changes below a directory from one revision on, without their values. The
// last one is the first change of revision upTo, which has to have one.
func readEvents(ctx context.Context, c *client.Client, dir string, from, upTo int64) ([]client.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTime)
	defer cancel()
	w, err := c.Watch(ctx, globBelow(dir), from)
	if err != nil {
		return nil, err
	}
	defer w.Close()

	var events []client.Event
	for {
		ev, err := w.Next()
		if err != nil {
			return nil, fmt.Errorf("the history of %s: %w", dir, err)
		}
		if ev.Rev <= upTo {
			events = append(events, client.Event{Path: ev.Path, Rev: ev.Rev, Fields: slices.Clone(ev.Fields)})
		}
		if ev.Rev >= upTo {
			return events, nil
		}
	}
}

// takeWholeCommand sets the goal for a last change that has a mark. An undo that has not reached
// its own goal is continued. Otherwise all writes of the command are taken back. The writes of
// other clients in that time stay.
func (cmd *Command) takeWholeCommand(ctx context.Context, g *goal, m mark, last client.Event) error {
	scope := "/"
	if m.isUndo && last.Path != "" {
		scope = cutToDepth(last.Path, m.depth)
	}
	g.wants = func(c change) bool {
		byOthers := m.begun < c.is.Rev && c.is.Rev < last.Rev && markIn(c.is.Fields, c.is.Rev).begun != m.begun
		return Contains(scope, c.path) && !byOthers && (m.isUndo || c.is.exists())
	}

	if m.goal > 0 {
		if err := g.goBackTo(ctx, cmd.Client, m.goal); err != nil {
			return err
		}
		if p := g.plan(); len(p.changes) > 0 {
			cmd.report("%s: continuing an undo to revision %d, which was not completed", g.root, m.goal)
			cmd.begun = m.begun
			return nil
		}
	}

	what := "import"
	if m.isUndo {
		what = "undo"
	}
	cmd.report("%s: taking back the whole %s that began after revision %d", g.root, what, m.begun)
	return g.goBackTo(ctx, cmd.Client, m.begun)
}

// importJustBefore returns the revision before the import that has written the newest file of a
// tree, or 0 if none has.
func importJustBefore(t Tree) int64 {
	var newest File
	for _, f := range t {
		if f.Rev > newest.Rev && f.Session == "" {
			newest = f
		}
	}
	if m := markIn(newest.Fields, newest.Rev); !m.isUndo {
		return m.begun
	}
	return 0
}

// longestPause is the longest time between two writes that a person takes for one action.
const longestPause = 5 * time.Second

// writtenJustBefore returns how many files the author of a change had written before it without a
// pause, as a script does, and the revision before the first of them.
func writtenJustBefore(t Tree, last client.Event) (n int, before int64) {
	from := origin.Of(last.Fields)
	var earlier []client.Event
	for _, f := range t {
		if o := origin.Of(f.Fields); f.Rev < last.Rev && f.Session == "" && o.Author != "" && o.Author == from.Author {
			earlier = append(earlier, client.Event{Rev: f.Rev, Time: o.Time})
		}
	}
	slices.SortFunc(earlier, func(a, b client.Event) int { return cmp.Compare(b.Rev, a.Rev) })

	for _, ev := range earlier {
		if from.Time.Sub(ev.Time) > longestPause {
			break
		}
		n, before, from.Time = n+1, ev.Rev-1, ev.Time
	}
	return n, before
}
