package undo

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Size measures the steps of a transaction: their number, the bytes of their values, and the components
// and bytes of their paths. It also expresses a transaction's limits.
type Size struct{ Steps, Values, Names, Paths int }

// maxPathBytes keeps a transaction with the largest values below the size of a frame.
const maxPathBytes = 1 << 20

// Limits returns the limits of a transaction.
func Limits() Size {
	// Leave room for the checks that the node adds for a restricted user. Each has a path of three
	// components, /ctl/user/NAME.
	return Size{store.MaxSteps, store.MaxValue, store.MaxTxnNames - 3*store.MaxChecks, maxPathBytes}
}

func (s Size) plus(o Size) Size {
	return Size{s.Steps + o.Steps, s.Values + o.Values, s.Names + o.Names, s.Paths + o.Paths}
}

// Within reports whether a size exceeds none of the limits.
func (s Size) Within(limits Size) bool {
	return s.Steps <= limits.Steps && s.Values <= limits.Values && s.Names <= limits.Names && s.Paths <= limits.Paths
}

// needsCheck reports whether a change needs a separate check that its file has not been deleted
// meanwhile. The write itself fails only if the file has a newer revision.
func (c *Change) needsCheck() bool { return c.Is.Exists() && (c.Want.Exists() || c.isCounted) }

// size returns how much of a transaction's limits the steps of a change use. If checked is true, that
// includes the optional checks that its files still exist.
func (c *Change) size(checked bool) (s Size) {
	var room [stepsOfPair]store.Step
	for _, step := range c.appendSteps(room[:0], checked) {
		s = s.plus(Size{1, len(step.Value), depthOf(step.Path), len(step.Path)})
	}
	return s
}

// stepsOfPair is the most steps that a change and its MovesFrom take: a check, a write and a TTL link
// each.
const stepsOfPair = 6

// appendSteps appends the transaction steps of a change and of its MovesFrom, including those that set
// or remove TTLs.
func (c *Change) appendSteps(steps []store.Step, checked bool) []store.Step {
	steps = c.appendOwnSteps(steps, checked)
	if c.sourceRev > 0 {
		steps = append(steps, store.Step{Kind: store.Check, Path: c.movesBackTo, Rev: c.sourceRev})
	}
	for o := c.MovesFrom; o != nil; o = o.MovesFrom {
		// Without the check, a move would bring back a file that was deleted meanwhile.
		if !o.Want.Exists() && (checked || !o.removesMovedValue()) {
			steps = append(steps, store.Step{Kind: store.Check, Path: o.Path, Rev: o.Is.Rev})
		}
		steps = o.appendOwnSteps(steps, checked)
	}
	return steps
}

func (c *Change) appendOwnSteps(steps []store.Step, checked bool) []store.Step {
	if checked && c.needsCheck() {
		steps = append(steps, store.Step{Kind: store.Check, Path: c.Path, Rev: c.Is.Rev})
	}
	if !c.Want.Exists() {
		return append(steps, store.Step{Kind: store.Del, Path: c.Path, Rev: c.Is.Rev})
	}
	steps = append(steps, store.Step{Kind: store.Set, Path: c.Path, Rev: c.Is.Rev, Value: c.Want.Value})
	if c.Want.Lifetime > 0 {
		lifetime := ctl.FormatLifetime(c.Want.Lifetime)
		steps = append(steps, store.Step{Kind: store.Set, Path: ctl.Links + c.Path, Rev: store.Clobber, Value: lifetime})
	} else if c.Is.Lifetime > 0 {
		steps = append(steps, store.Step{Kind: store.Del, Path: ctl.Links + c.Path, Rev: store.Clobber})
	}
	return steps
}

// Steps returns the steps for each change of one transaction: checks, writes and deletions.
func Steps(part []Change, limits Size) [][]store.Step {
	checked := fits(part, true, limits)
	if !checked && len(part) > 0 && part[0].isCounted { // drop the checks of deletions, so that those of writes may fit
		part = slices.Clone(part)
		for i := range part {
			part[i].isCounted = false
		}
		checked = fits(part, true, limits)
	}
	steps, all := make([][]store.Step, len(part)), make([]store.Step, 0, 3*len(part))
	for i := range part {
		begin := len(all)
		all = part[i].appendSteps(all, checked)
		steps[i] = slices.Clip(all[begin:])
	}
	return steps
}

// Room returns what remains of a transaction's limits after subtracting the given steps.
func Room(limits Size, steps ...store.Step) Size {
	for _, step := range steps {
		limits = limits.plus(Size{-1, -len(step.Value), -depthOf(step.Path), -len(step.Path)})
	}
	return limits
}

// fits reports whether the steps of all changes are within the limits of a transaction.
func fits(changes []Change, checked bool, limits Size) bool {
	var total Size
	for i := range changes {
		total = total.plus(changes[i].size(checked))
		if !total.Within(limits) {
			return false
		}
	}
	return true
}

// Split divides the changes of a command into transactions, in the order in which they must be written.
// It returns a single transaction if possible. The parts can share memory with changes.
func Split(kind Kind, changes []Change, limits Size) (parts [][]Change) {
	swapped := swappedPaths(changes)
	changes = joinHalves(changes, swapped, limits)
	if fits(changes, false, limits) && len(swapped) == 0 && !needsQuotaFirst(changes) {
		return [][]Change{changes}
	}

	phaseOf := func(c *Change) phase {
		isPruned := kind != Undo && c.phase() == deleteFiles
		if (isPruned || c.removesMovedValue()) && !swapped[c.Path] {
			return pruneFiles
		}
		return c.phase()
	}

	// Files that shrink come before those that grow, so no state in between exceeds a quota.
	var byPhase [changeUsers + 1]struct{ others, growing []*Change }
	for i := range changes {
		c := &changes[i]
		lists := &byPhase[phaseOf(c)]
		if c.grows() && !c.removesMovedValue() { // the changes of a chain of moves keep their order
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
				parts = append(parts, ordered[begin:i:i])
				begin, used = i, Size{}
			}
			used = used.plus(needs)
		}
		if len(ordered) > 0 {
			parts = append(parts, ordered[begin:])
		}
	}
	return parts
}

// joinHalves pairs the two changes that move a value back, so that they are written in one transaction:
// the change that removes the value becomes the field MovesFrom of the change that restores it. Two
// changes that do not fit into one transaction stay apart, and Split then orders them.
func joinHalves(changes []Change, swapped map[string]bool, limits Size) []Change {
	var all []*Change
	for i := range changes {
		if c := &changes[i]; c.removesMovedValue() && !swapped[c.Path] {
			all = append(all, c)
		}
	}
	if len(all) == 0 {
		return changes
	}
	// targets has the changes that remove moved values, keyed by each value's old path. Several values
	// can have left the same path.
	targets := make(map[string][]*Change, len(all))
	for _, c := range all {
		targets[c.movesBackTo] = append(targets[c.movesBackTo], c)
	}

	// A file that gives up one value can get another one back, so the pairs form chains.
	joined := make([]Change, 0, len(changes)-len(targets))
	for i := range changes {
		if changes[i].removesMovedValue() {
			continue
		}
		joined = append(joined, changes[i])
		head := &joined[len(joined)-1]
		for c := head; c.Want.Exists() && !swapped[c.Path] && len(targets[c.Path]) == 1; {
			c.MovesFrom = targets[c.Path][0]
			if targets[c.MovesFrom.Path] != nil { // copy the change, because its own MovesFrom may be set next
				c.MovesFrom = new(*c.MovesFrom)
			}
			delete(targets, c.Path)
			if head.size(true).Within(limits) {
				c = c.MovesFrom
				continue
			}
			rest := *c.MovesFrom
			c.MovesFrom = nil
			joined = append(joined, rest)
			head = &joined[len(joined)-1]
			c = head
		}
	}
	for i := range changes {
		if c := &changes[i]; c.removesMovedValue() && (swapped[c.Path] || targets[c.movesBackTo] != nil) {
			joined = append(joined, *c)
		}
	}
	for i := range joined {
		joined[i].isCounted = true
	}
	return joined
}

// phase orders the changes of a plan that takes several transactions. No transaction mixes phases.
type phase int

const (
	loosenQuotas phase = iota // quotas rise first, so that the restored files fit
	deleteFiles               // deletions free space, and paths for new files
	writeFiles                // files that shrink are written first
	// pruneFiles has the deletions of an import or a copy, and the removals of moved values. They follow
	// the writes, so that no value is ever missing.
	pruneFiles
	tightenQuotas // quotas fall only after the files have shrunk
	changeUsers   // users come last, because this client can lose its permissions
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
	dirs := make(dirSet)
	for i := range changes {
		dirs.addAbove(changes[i].Path)
	}
	swapped := make(map[string]bool)
	for i := range changes {
		if dirs[changes[i].Path] {
			swapped[changes[i].Path] = true
		}
	}
	for i := 0; i < len(changes) && len(swapped) > 0; i++ {
		if anyDirAbove(changes[i].Path, func(dir string) bool { return swapped[dir] }) {
			swapped[changes[i].Path] = true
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
