package past

import (
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights/visible"
)

// HaveLeft returns those of some paths at which the file of an instance was deleted within the last day, as far as
// the history of a view reaches.
func HaveLeft(v visible.View, now time.Time, paths []string) map[string]bool {
	haveLeft, since := make(map[string]bool), now.Add(-gonePeriod).UnixNano()
	for _, path := range paths {
		haveLeft[path] = false
	}
	isWanted := func(file string) bool {
		_, has := haveLeft[instancePathOf(file)]
		return has
	}
	for ev := range v.Deletions(isWanted) {
		if left := origin.TimeOf(ev.Fields); left != 0 && left < since {
			break
		}
		haveLeft[instancePathOf(ev.Path)] = true
	}
	return haveLeft
}
