package lineage

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
)

// This file says whether a cluster has everything that a tree shows to be durable. Revisions alone
// cannot say that: a cluster that begins from an old disk or a backup has the highest ones.

// Line lists the recoveries and restores (forks) that lead to a cluster, the oldest first, without a
// gap. It begins at the first cluster, at the latest restore, or at the oldest fork that maxForks allows
// to keep.
type Line []ctl.Fork

// maxForks limits how many recoveries and restores a Line records. Older ones are dropped.
const maxForks = 64

// ParseLine reads a cluster's Line from its files. get reads a file, as for Parse. In a tree that an
// earlier release has recovered, ctl.Line lacks the fork, which then comes from ctl.Origin and ctl.Continues.
func ParseLine(get func(path string) (value []byte, rev int64)) (line Line) {
	c := Parse(get)
	forks := make(map[string]ctl.Fork) // keyed by Fork.To
	text, _ := get(ctl.Continues)
	for _, r := range ctl.ParseContinues(text, c.ID) {
		forks[r.To] = ctl.Fork{From: r.From, Last: r.Last, To: r.To, Kind: ctl.ForkRecovered}
	}
	if c.From != "" {
		f := ctl.Fork{From: c.From, Last: c.FromRev, To: c.ID, Kind: ctl.ForkRestored}
		if c.Recovered {
			f.Kind = ctl.ForkRecovered
		}
		forks[c.ID] = f
	}
	text, _ = get(ctl.Line)
	for _, f := range ctl.ParseLine(text) {
		forks[f.To] = f
	}

	for f, ok := forks[c.ID]; ok && len(line) < maxForks; f, ok = forks[f.From] {
		line = append(line, f)
	}
	slices.Reverse(line)
	return line
}

// With returns the line with next appended. If the last fork starts from the same cluster as next, its
// founding was interrupted. Then next replaces that fork, and inherits its durable revision and the
// operator's decisions.
func (l Line) With(next ctl.Fork) Line {
	if last := len(l) - 1; last >= 0 && l[last].From == next.From {
		next.Durable = max(next.Durable, l[last].Durable)
		next.Declared = max(next.Declared, l[last].Declared)
		if l[last].Kind == ctl.ForkForced {
			next.Kind = ctl.ForkForced
		}
		l = l[:last]
	}
	return append(slices.Clone(l[max(0, len(l)-maxForks+1):]), next)
}

// WithDurable returns a copy of the line whose forks record that the revisions in known were durable. A
// fork's Durable is raised at most to the last revision that its recovery has kept.
func (l Line) WithDurable(known []ctl.Source) Line {
	l = slices.Clone(l)
	for i, f := range l {
		for _, k := range known {
			if k.Cluster == f.From && f.Kind != ctl.ForkRestored {
				l[i].Durable = max(l[i].Durable, min(k.Rev, f.Last))
			}
		}
	}
	return l
}

// Has reports whether the line has a fork that leads to the same cluster as fork. Other fields, such as
// Durable, may differ.
func (l Line) Has(fork ctl.Fork) bool {
	return slices.ContainsFunc(l, func(f ctl.Fork) bool { return f.To == fork.To })
}

// ForkFrom returns the recovery or restore in l that started from the cluster with the given id.
func (l Line) ForkFrom(cluster string) (f ctl.Fork, ok bool) {
	i := slices.IndexFunc(l, func(f ctl.Fork) bool { return f.From == cluster })
	if i < 0 {
		return ctl.Fork{}, false
	}
	return l[i], true
}

// IsForcedSince reports whether l has a forced quorum that the other line lacks.
func (l Line) IsForcedSince(other Line) bool {
	return slices.ContainsFunc(l, func(f ctl.Fork) bool { return f.Kind == ctl.ForkForced && !other.Has(f) })
}

// IsFirstAfterRestore reports whether l begins with a restore, and no cluster between the restored
// cluster and l's last cluster is known to have served clients.
func (l Line) IsFirstAfterRestore() bool {
	return l.beginsWithRestore() &&
		!slices.ContainsFunc(l[1:], func(f ctl.Fork) bool { return f.From != l[0].To && f.Durable > 0 })
}

func (l Line) beginsWithRestore() bool { return len(l) > 0 && l[0].Kind == ctl.ForkRestored }

// Tip describes the latest cluster of a line, as one tree shows it.
type Tip struct {
	Root string // the id of the first cluster
	// Cluster is the id of the latest cluster that has a founding record. While another cluster is being
	// founded, Line extends beyond Cluster.
	Cluster string
	First   int64 // the revision with which Cluster began
	Durable int64 // Cluster is known to be durable up to this revision; 0: it may never have served
	Line    Line
}

// LastDurable returns the newest state that the tree shows to be durable. Its revision is 0 if there is
// none. Until a cluster serves, the result is the earlier cluster's state that the founder knew to be
// durable.
func (t Tip) LastDurable() ctl.Source {
	last := ctl.Source{Cluster: t.Cluster, Rev: t.Durable}
	for _, f := range slices.Backward(t.Line) {
		if last.Rev > 0 || f.Kind == ctl.ForkRestored {
			break
		}
		last = ctl.Source{Cluster: f.From, Rev: f.Durable}
	}
	return last
}

// KnowsMoreThan reports whether t knows of a newer durable revision than next does. next's cluster must
// have all of t's durable writes: see CoverageBy. The result is false once next's cluster serves
// clients.
func (t Tip) KnowsMoreThan(next Tip) bool {
	informed := next
	informed.Line = next.Line.WithDurable([]ctl.Source{t.LastDurable()})
	return informed.LastDurable() != next.LastDurable()
}

// IsAtRestore reports whether t descends from a restored cluster, and that cluster is the last one known
// to have served clients.
func (t Tip) IsAtRestore() bool {
	return t.Line.beginsWithRestore() && t.LastDurable().Cluster == t.Line[0].To
}

// Precedes reports whether next's cluster began after t's cluster, and descends from the same first
// cluster.
func (t Tip) Precedes(next Tip) bool {
	later := Cluster{ID: next.Cluster, Root: next.Root, Began: next.First}
	return later.Continues(Place{ID: t.Cluster, Rev: t.First, Earlier: []string{t.Root}})
}

// Coverage says whether a cluster has everything that a tree shows to be durable.
type Coverage uint8

// The answers of Tip.CoverageBy.
const (
	Uncovered Coverage = iota // the cluster lacks durable writes, or is not a successor
	Covered                   // the cluster has all of the tree's durable writes
	// Expired means that the answer is unknown: the cluster is a later one, but its list of recoveries
	// does not reach back to the tree's cluster.
	Expired
)

// CoverageBy reports whether next's cluster has every write that t shows to be durable. It decides by
// the revision at which next's line forked from t's. A restore covers nothing before it, since a backup
// can lack files.
func (t Tip) CoverageBy(next Tip) Coverage {
	if next.Cluster != t.Cluster && !t.Precedes(next) {
		return Uncovered
	}

	last := t.LastDurable()
	f, left := next.Line.ForkFrom(last.Cluster)
	switch {
	case left && (f.Last < last.Rev || f.Kind == ctl.ForkRestored):
		return Uncovered
	case left, next.Cluster == t.Cluster:
		return Covered
	case next.Line.beginsWithRestore():
		return Uncovered
	case last.Rev == 0:
		return Covered
	}

	for _, f := range next.Line {
		if _, shared := t.Line.ForkFrom(f.From); shared || f.From == t.Root {
			return Uncovered // the lines have parted at an earlier cluster
		}
	}
	return Expired
}

// ShowsLossIn reports whether a recovery in a line has dropped a revision that t shows to be
// durable.
func (t Tip) ShowsLossIn(line Line) bool {
	return slices.ContainsFunc(line, func(f ctl.Fork) bool {
		own, _ := t.Line.ForkFrom(f.From)
		return f.Kind != ctl.ForkRestored && (f.Last < own.Durable || f.From == t.Cluster && f.Last < t.Durable)
	})
}
