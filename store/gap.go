package store

import (
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
)

// Gap is the place in a history where a recovered cluster continues another one. The revisions
// above After and below Before cannot be read. The old cluster may have used them for changes that
// the recovery has dropped, so a client may know another state of them.
type Gap struct {
	After, Before int64

	// Summary says that the recovered cluster changed status files, such as pulses, before revision
	// Before, and that the history has only the last change of each. A watch of such files cannot
	// continue across this gap.
	Summary bool
}

func (g Gap) has(rev int64) bool { return g.After < rev && rev < g.Before }

// gapAt returns the gap that contains rev, if there is one.
func (h *history) gapAt(rev int64) (g Gap, ok bool) {
	for _, g := range h.gaps {
		if g.has(rev) {
			return g, true
		}
	}
	return g, false
}

// GapAt returns the gap that contains rev, if the history has one.
func (v View) GapAt(rev int64) (g Gap, ok bool) { return v.st.hist.gapAt(rev) }

// checkNoGap returns ErrTooLate if a revision is in a gap.
func (h *history) checkNoGap(rev int64) error {
	if g, ok := h.gapAt(rev); ok {
		return fmt.Errorf("%w: revision %d cannot be read, because a recovery went from %d to %d",
			ErrTooLate, rev, g.After, g.Before)
	}
	return nil
}

// MatchesStatusFiles reports whether the glob can match a file in which the cluster keeps its own
// status, such as its nodes and sessions (ctl.StatusFiles). A client cannot watch such a glob from a
// revision before the cluster's last recovery.
func (g Glob) MatchesStatusFiles() bool {
	return slices.ContainsFunc(ctl.StatusFiles(), func(path string) bool {
		below, _ := g.Below(path)
		return below || g.Match(path)
	})
}

// FirstWatchable returns the lowest revision from which WatchUntil can follow g. It may rise at any
// time.
func (s *Store) FirstWatchable(g Glob, until int64) int64 {
	return s.now.Load().hist.floorFor(g, until) + 1
}

// floorFor returns the revision after which the history has all changes of the files that match g,
// up to revision until.
func (h *history) floorFor(g Glob, until int64) int64 {
	for _, gap := range slices.Backward(h.gaps) {
		if !gap.Summary || gap.After >= until {
			continue
		}
		if g.MatchesStatusFiles() {
			return max(h.floor, gap.Before)
		}
		break
	}
	return h.floor
}

// addGap appends a gap, which must end at or before revision rev.
func (h *history) addGap(g Gap, rev int64) error {
	if n := len(h.gaps); g.After < 0 || g.After >= g.Before || g.Before > rev || n > 0 && g.After < h.gaps[n-1].Before {
		return fmt.Errorf("%w: invalid gap in the history from revision %d to %d", ErrBadSnapshot, g.After, g.Before)
	}
	h.gaps = append(slices.Clip(h.gaps), g)
	// Forget the cluster's founding revision. Otherwise a watch that asks for all changes would start
	// there, and cross this recovery without noticing.
	h.founded = 0
	return nil
}

// dropOldGaps drops the gaps that begin before the oldest readable revision, h.floor, and all changes up
// to their ends. So h.floor never lies inside a gap, where it could not be read.
func (h *history) dropOldGaps() {
	for len(h.gaps) > 0 && h.gaps[0].After < h.floor {
		end := h.gaps[0].Before
		for h.first < h.next && h.entry(h.first).cur.seqn <= end {
			h.dropOldest()
		}
		h.floor, h.last, h.gaps = max(h.floor, end), max(h.last, end), h.gaps[1:]
	}
}
