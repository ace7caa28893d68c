package undo

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// size is what steps use of the limits of a transaction, or these limits.
type size struct{ steps, values, names, paths int }

// mostPathBytes keeps a transaction with the largest values below the size of a frame.
const mostPathBytes = 1 << 20

// limitsOf returns the limits of a transaction in a cluster with that format of mutations.
func limitsOf(format int) size {
	if format == 0 {
		return size{store.MaxSteps, store.MaxValue, store.MaxTxnNames, mostPathBytes}
	}
	// The node adds checks for a user with rules, each with the three names of a user's file.
	return size{store.MostSteps, store.LargestValue, store.MaxTxnNames - 3*store.MaxChecks, mostPathBytes}
}

func (s size) plus(o size) size {
	return size{s.steps + o.steps, s.values + o.values, s.names + o.names, s.paths + o.paths}
}

func (s size) within(limits size) bool {
	return s.steps <= limits.steps && s.values <= limits.values && s.names <= limits.names && s.paths <= limits.paths
}

func stepSize(path string, value []byte) size { return size{1, len(value), depthOf(path), len(path)} }

// needsCheck reports whether the write of a change would miss that its file was deleted meanwhile.
// A write only fails for a file that is newer.
func (c *change) needsCheck() bool { return c.is.exists() && c.was.exists() }

// size returns the size of the steps that addSteps adds.
func (c *change) size(checked bool) size {
	s := stepSize(c.path, c.was.Value)
	if checked && c.needsCheck() {
		s = s.plus(stepSize(c.path, nil))
	}
	if c.was.Lifetime > 0 {
		s = s.plus(stepSize(ctl.Links+c.path, ctl.FormatLifetime(c.was.Lifetime)))
	} else if c.was.exists() && c.is.Lifetime > 0 {
		s = s.plus(stepSize(ctl.Links+c.path, nil))
	}
	return s
}

// addSteps adds the steps of a change. The file gets the lifetime that it had, or none.
func (c *change) addSteps(t *client.Txn, checked bool) {
	if !c.was.exists() {
		t.DelWithNote(c.path, c.is.Rev, c.mark.note())
		return
	}

	if checked && c.needsCheck() {
		t.Check(c.path, c.is.Rev)
	}
	t.SetWithNote(c.path, c.is.Rev, c.was.Value, c.mark.note())
	if c.was.Lifetime > 0 {
		t.Set(ctl.Links+c.path, client.Clobber, ctl.FormatLifetime(c.was.Lifetime))
	} else if c.is.Lifetime > 0 {
		t.Del(ctl.Links+c.path, client.Clobber)
	}
}

// fits reports whether the steps of all changes are within the limits of a transaction.
func fits(changes []change, checked bool, limits size) bool {
	var total size
	for i := range changes {
		if total = total.plus(changes[i].size(checked)); !total.within(limits) {
			return false
		}
	}
	return true
}

// split returns the changes of each transaction, in order. If one can have them all, it is one.
func split(changes []change, limits size) (parts [][]change) {
	if fits(changes, false, limits) && !swapsFileAndDir(changes) && !needsQuotaFirst(changes) {
		return [][]change{changes}
	}

	// Files that shrink come before those that grow, so no state in between exceeds a quota.
	ordered := slices.Clone(changes)
	slices.SortStableFunc(ordered, func(a, b change) int {
		return cmp.Or(cmp.Compare(a.phase(), b.phase()), cmp.Compare(a.grows(), b.grows()))
	})

	var used size
	begin := 0
	for i := range ordered {
		needs := ordered[i].size(true)
		if i > begin && (ordered[i].phase() != ordered[begin].phase() || !used.plus(needs).within(limits)) {
			parts, begin, used = append(parts, ordered[begin:i:i]), i, size{}
		}
		used = used.plus(needs)
	}
	return append(parts, ordered[begin:])
}

// phase orders the changes of a plan that takes several transactions. No transaction has two.
type phase int

const (
	loosenQuotas  phase = iota // so that the old files fit
	deleteFiles                // which makes room, also for a file in the place of a directory
	writeFiles                 // those that shrink first
	tightenQuotas              // which the old files may have exceeded
	changeUsers                // last, because that can take the rights of this client away
)

func (c *change) phase() phase {
	switch {
	case Contains(ctl.Users, c.path):
		return changeUsers
	case Contains(ctl.Quotas, c.path) && (!c.was.exists() || quotaIn(c.was) > quotaIn(c.is)):
		return loosenQuotas
	case Contains(ctl.Quotas, c.path):
		return tightenQuotas
	case !c.was.exists():
		return deleteFiles
	}
	return writeFiles
}

// grows returns 1 if the file becomes larger, and otherwise 0.
func (c *change) grows() int {
	if c.was.exists() && (!c.is.exists() || len(c.was.Value) > len(c.is.Value)) {
		return 1
	}
	return 0
}

// quotaIn returns the limit that a file below ctl.Quotas sets.
func quotaIn(f File) int64 {
	limit, err := store.ParseSize(f.Value)
	if err != nil {
		return store.NoBound
	}
	return limit
}

// swapsFileAndDir reports whether a file takes the place of a directory, or the other way round. No
// transaction can do that, because all its steps see the tree as it was before.
func swapsFileAndDir(changes []change) bool {
	paths := make(map[string]bool, len(changes))
	for i := range changes {
		paths[changes[i].path] = true
	}

	for path := range paths {
		for dir := range dirsAbove(path) {
			if paths[dir] {
				return true
			}
		}
	}
	return false
}

// needsQuotaFirst reports whether a file grows below a quota that is loosened. A transaction has to
// fit into the quotas from before it.
func needsQuotaFirst(changes []change) bool {
	for _, quota := range changes {
		if quota.phase() != loosenQuotas {
			continue
		}
		dir := cmp.Or(strings.TrimSuffix(strings.TrimPrefix(quota.path, ctl.Quotas), "/."), "/")
		if slices.ContainsFunc(changes, func(c change) bool {
			return c.phase() == writeFiles && c.grows() > 0 && Contains(dir, c.path)
		}) {
			return true
		}
	}
	return false
}
