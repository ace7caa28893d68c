package lineage

import (
	"cmp"
	"slices"

	"github.com/ha/doozer/internal/ctl"
)

// This file says which of two clusters is the valid one after an operator has declared that a forced
// quorum supersedes the lost members. Nodes, backups and clients all use these rules.

// Supersedes reports whether the cluster at the end of l supersedes t's cluster. It does if l has the
// latest operator's declaration among the forks since the two lines diverged. Two clusters therefore
// never supersede each other. A restore is a separate decision of an operator, so no declaration applies
// across a restore.
func (l Line) Supersedes(t Tip) bool {
	own, other := l.declarationSince(t.Line), t.Line.declarationSince(l)
	_, related := l.Leaves(t)
	return related && own.Declared > 0 && cmp.Or(cmp.Compare(own.Declared, other.Declared), cmp.Compare(own.To, other.To)) > 0
}

// declarationSince returns the latest fork of l for which an operator has declared that it supersedes
// the old cluster. It considers only forks after those shared with other, and returns the zero Fork if
// there is none.
func (l Line) declarationSince(other Line) ctl.Fork {
	for _, f := range slices.Backward(l) {
		if other.Has(f) {
			break
		}
		if f.Declared > 0 {
			return f
		}
	}
	return ctl.Fork{}
}

// Declared returns Fork.Declared of the latest fork that an operator has declared to supersede the old
// cluster, or 0.
func (l Line) Declared() int64 { return l.declarationSince(nil).Declared }

// Leaves returns the revision at which l diverges from t's history: the last revision that both share.
// ok is false unless l diverges by a recovery or a forced quorum.
func (l Line) Leaves(t Tip) (shared int64, ok bool) {
	for _, f := range slices.Backward(l) {
		own, left := t.Line.ForkFrom(f.From)
		switch {
		case t.Line.Has(f), f.Kind == ctl.ForkRestored, own.Kind == ctl.ForkRestored:
			return 0, false
		case left:
			return min(f.Last, own.Last), true
		case f.From == t.Cluster:
			return f.Last, true
		}
	}
	return 0, false
}

// Parting returns the last revision that two clusters share. ok is false if they are the same,
// unrelated, or a restore lies between them.
func Parting(a, b Tip) (shared int64, ok bool) {
	if shared, ok = a.Line.Leaves(b); ok {
		return shared, true
	}
	return b.Line.Leaves(a)
}
