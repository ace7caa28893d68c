package lineage

import (
	"cmp"
	"slices"

	"github.com/ha/doozer/internal/ctl"
)

// This file says which of two clusters counts after an operator has declared that a forced quorum
// supersedes the lost members. Nodes, backups and clients all decide by it.

// Supersedes reports whether the cluster at the end of l supersedes that of t: since their lines
// have parted, l has the latest declaration. So two clusters never supersede each other. A restore
// is another decision of an operator, and no declaration reaches across it.
func (l Line) Supersedes(t Tip) bool {
	own, other := l.declarationSince(t.Line), t.Line.declarationSince(l)
	_, related := l.Leaves(t)
	return related && own.Declared > 0 && cmp.Or(cmp.Compare(own.Declared, other.Declared), cmp.Compare(own.To, other.To)) > 0
}

// declarationSince returns the latest declared fork of l after the forks that it shares with another
// line, or the zero Fork.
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

// Declared returns Fork.Declared of the line's latest declaration, or 0.
func (l Line) Declared() int64 { return l.declarationSince(nil).Declared }

// Leaves returns the last revision that l shares with the past of t. ok is false unless a recovery
// or a forced quorum of l has left that past.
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
