package visible

import (
	"iter"

	"github.com/ha/doozer/store"
)

// Deletions yields the deletions of the visible files whose paths are wanted, the latest first.
func (v View) Deletions(isWanted func(path string) bool) iter.Seq[store.Event] {
	return func(yield func(store.Event) bool) {
		defer v.pacer.begin().end()
		for ev := range v.all.Deletions() {
			v.pacer.pass()
			if v.pacer.checkClient() || isWanted(ev.Path) && v.who.Lists(ev.Path) && !yield(ev) {
				return
			}
		}
	}
}

// Before returns the state just before the changes of a revision, with the user's present
// permissions. ok is false if the history does not have that state.
func (v View) Before(rev int64) (earlier View, ok bool) {
	v.all, ok = v.all.Before(rev)
	return v, ok
}
