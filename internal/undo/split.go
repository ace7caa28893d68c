package undo

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

// Size is what steps use of the limits of a transaction, or these limits.
type Size struct{ Steps, Values, Names, Paths int }

// maxPathBytes keeps a transaction with the largest values below the size of a frame.
const maxPathBytes = 1 << 20

// LimitsOf returns the limits of a transaction in a cluster with that format of mutations.
func LimitsOf(format int) Size {
	if format == 0 {
		return Size{store.MaxSteps, store.MaxValue, store.MaxTxnNames, maxPathBytes}
	}
	// The node adds checks for a user with rules, each with the three names of a user's file.
	return Size{store.MostSteps, store.LargestValue, store.MaxTxnNames - 3*store.MaxChecks, maxPathBytes}
}

func (s Size) plus(o Size) Size {
	return Size{s.Steps + o.Steps, s.Values + o.Values, s.Names + o.Names, s.Paths + o.Paths}
}

// Within reports whether a size exceeds none of the limits.
func (s Size) Within(limits Size) bool {
	return s.Steps <= limits.Steps && s.Values <= limits.Values && s.Names <= limits.Names && s.Paths <= limits.Paths
}

// needsCheck reports whether the write of a change would miss that its file was deleted meanwhile.
// A write only fails for a file that is newer.
func (c *Change) needsCheck() bool { return c.Is.Exists() && (c.Want.Exists() || c.isCounted) }

// size returns the size of the steps of a change.
func (c *Change) size(checked bool) (s Size) {
	var room [stepsOfPair]store.Step
	for _, step := range c.appendSteps(room[:0], checked, nil) {
		s = s.plus(Size{1, len(step.Value), depthOf(step.Path), len(step.Path)})
	}
	return s
}

// stepsOfPair is a check, a write and a link, for a file and for its MovesFrom.
const stepsOfPair = 6

// appendSteps appends the steps of a change. The file gets the lifetime that it had, or none. fields
// is for its write, and for that of its MovesFrom.
func (c *Change) appendSteps(steps []store.Step, checked bool, fields []byte) []store.Step {
	steps = c.appendOwnSteps(steps, checked, fields)
	if c.sourceRev > 0 {
		steps = append(steps, store.Step{Kind: store.Check, Path: c.movesBackTo, Rev: c.sourceRev})
	}
	for o := c.MovesFrom; o != nil; o = o.MovesFrom {
		// Without the check, a move would bring back a file that was deleted meanwhile.
		if !o.Want.Exists() && (checked || !o.givesUp()) {
			steps = append(steps, store.Step{Kind: store.Check, Path: o.Path, Rev: o.Is.Rev})
		}
		steps = o.appendOwnSteps(steps, checked, fields)
	}
	return steps
}

func (c *Change) appendOwnSteps(steps []store.Step, checked bool, fields []byte) []store.Step {
	if checked && c.needsCheck() {
		steps = append(steps, store.Step{Kind: store.Check, Path: c.Path, Rev: c.Is.Rev})
	}
	if !c.Want.Exists() {
		return append(steps, store.Step{Kind: store.Del, Path: c.Path, Rev: c.Is.Rev, Fields: fields})
	}
	steps = append(steps, store.Step{Kind: store.Set, Path: c.Path, Rev: c.Is.Rev, Value: c.Want.Value, Fields: fields})
	if c.Want.Lifetime > 0 {
		lifetime := ctl.FormatLifetime(c.Want.Lifetime)
		steps = append(steps, store.Step{Kind: store.Set, Path: ctl.Links + c.Path, Rev: store.Clobber, Value: lifetime})
	} else if c.Is.Lifetime > 0 {
		steps = append(steps, store.Step{Kind: store.Del, Path: ctl.Links + c.Path, Rev: store.Clobber})
	}
	return steps
}

// Steps returns the steps for each change of one transaction: checks, writes and deletions, whose
// fields have at most a note.
func Steps(part []Change, limits Size) [][]store.Step {
	checked := fits(part, true, limits)
	if !checked && len(part) > 0 && part[0].isCounted { // the checks of writes matter more
		part = slices.Clone(part)
		for i := range part {
			part[i].isCounted = false
		}
		checked = fits(part, true, limits)
	}
	steps, all := make([][]store.Step, len(part)), make([]store.Step, 0, 3*len(part))
	var m Mark
	var fields []byte // of m
	for i := range part {
		if part[i].mark != m {
			m, fields = part[i].mark, nil
			if note := m.Note(); note != nil {
				fields = origin.AppendNote(nil, note)
			}
		}
		begin := len(all)
		all = part[i].appendSteps(all, checked, fields)
		steps[i] = slices.Clip(all[begin:])
	}
	return steps
}

// Room returns what is left of the limits of a transaction with some steps.
func Room(limits Size, steps ...store.Step) Size {
	for _, step := range steps {
		limits = limits.plus(Size{-1, -len(step.Value), -depthOf(step.Path), -len(step.Path)})
	}
	return limits
}

// MarkParts marks the transactions of a command whose run begins after revision now.
func MarkParts(parts [][]Change, m Mark, now int64) {
	for n, part := range parts {
		ofPart := m.ForPart(now, n == 0, n == len(parts)-1)
		for i := range part {
			part[i].setMark(ofPart)
		}
	}
}

// setMark gives a change the mark of its transaction. It keeps what concerns its own root.
func (c *Change) setMark(m Mark) {
	m.goal, m.depth = c.mark.goal, c.mark.depth
	if m.isLast {
		m.goal = 0
	}
	c.mark = m
}

// TagOf returns the tag of a transaction, or nil.
func TagOf(part []Change) []byte {
	if len(part) == 0 {
		return nil
	}
	m := part[0].mark
	if m.Kind == Undo {
		m.moves, m.files, m.isAmbiguous = movesIn(part)
	}
	return m.Tag()
}

// fits reports whether the steps of all changes are within the limits of a transaction.
func fits(changes []Change, checked bool, limits Size) bool {
	var total Size
	for i := range changes {
		if total = total.plus(changes[i].size(checked)); !total.Within(limits) {
			return false
		}
	}
	return true
}

// Split returns the changes of each transaction, in order. If one can have them all, it is one.
// The parts can share the memory of changes.
func Split(changes []Change, limits Size) (parts [][]Change) {
	swapped := swappedPaths(changes)
	changes = joinHalves(changes, swapped, limits)
	if fits(changes, false, limits) && len(swapped) == 0 && !needsQuotaFirst(changes) {
		return [][]Change{changes}
	}

	phaseOf := func(c *Change) phase {
		isPruned := c.mark.Kind != Undo && c.phase() == deleteFiles
		if (isPruned || c.givesUp()) && !swapped[c.Path] {
			return pruneFiles
		}
		return c.phase()
	}

	// Files that shrink come before those that grow, so no state in between exceeds a quota.
	var byPhase [changeUsers + 1]struct{ others, growing []*Change }
	for i := range changes {
		c := &changes[i]
		if lists := &byPhase[phaseOf(c)]; c.grows() && !c.givesUp() { // the pieces of a chain keep their order
			lists.growing = append(lists.growing, c)
		} else {
			lists.others = append(lists.others, c)
		}
	}

	for _, lists := range byPhase {
		ordered := changes
		if max(len(lists.others), len(lists.growing)) < len(changes) {
			ordered = make([]Change, 0, len(lists.others)+len(lists.growing))
			for _, c := range append(lists.others, lists.growing...) {
				ordered = append(ordered, *c)
			}
		}
		var used Size
		begin := 0
		for i := range ordered {
			needs := ordered[i].size(true)
			if i > begin && !used.plus(needs).Within(limits) {
				parts, begin, used = append(parts, ordered[begin:i:i]), i, Size{}
			}
			used = used.plus(needs)
		}
		if len(ordered) > 0 {
			parts = append(parts, ordered[begin:])
		}
	}
	return parts
}

// phase orders the changes of a plan that takes several transactions. No transaction has two.
type phase int

const (
	loosenQuotas  phase = iota // so that the old files fit
	deleteFiles                // which makes room, also for a file in the place of a directory
	writeFiles                 // those that shrink first
	pruneFiles                 // the deletions of an import, and moved values, so that none is ever missing
	tightenQuotas              // which the old files may have exceeded
	changeUsers                // last, because that can take the rights of this client away
)

func (c *Change) phase() phase {
	switch {
	case Contains(ctl.Users, c.Path):
		return changeUsers
	case Contains(ctl.Quotas, c.Path) && (!c.Want.Exists() || quotaIn(c.Want) > quotaIn(c.Is)):
		return loosenQuotas
	case Contains(ctl.Quotas, c.Path):
		return tightenQuotas
	case !c.Want.Exists():
		return deleteFiles
	}
	return writeFiles
}

// grows reports whether the file becomes larger.
func (c *Change) grows() bool {
	return c.Want.Exists() && (!c.Is.Exists() || len(c.Want.Value) > len(c.Is.Value))
}

// quotaIn returns the limit that a file below ctl.Quotas sets.
func quotaIn(f File) int64 {
	limit, err := store.ParseSize(f.Value)
	if err != nil {
		return store.NoBound
	}
	return limit
}

// swappedPaths returns the paths of the changes by which a file takes the place of a directory, or
// the other way round. No transaction can do that, because all its steps see the tree as it was
// before.
func swappedPaths(changes []Change) map[string]bool {
	dirs := make(map[string]bool)
	for i := range changes {
		for dir := range DirsAbove(changes[i].Path) {
			if dirs[dir] {
				break // and so are those above it
			}
			dirs[dir] = true
		}
	}
	swapped := make(map[string]bool)
	for i := range changes {
		if dirs[changes[i].Path] {
			swapped[changes[i].Path] = true
		}
	}
	if len(swapped) == 0 {
		return nil
	}

	for i := range changes {
		for dir := range DirsAbove(changes[i].Path) {
			if swapped[dir] {
				swapped[changes[i].Path] = true
			}
		}
	}
	return swapped
}

// needsQuotaFirst reports whether a file grows below a quota that is loosened. A transaction has to
// fit into the quotas from before it.
func needsQuotaFirst(changes []Change) bool {
	for _, quota := range changes {
		if quota.phase() != loosenQuotas {
			continue
		}
		dir := cmp.Or(strings.TrimSuffix(strings.TrimPrefix(quota.Path, ctl.Quotas), "/."), "/")
		if slices.ContainsFunc(changes, func(c Change) bool {
			return c.phase() == writeFiles && c.grows() && Contains(dir, c.Path)
		}) {
			return true
		}
	}
	return false
}
