package web

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// deletionPlan describes the deletion of a directory, as "doozer deldir" does before it asks.
type deletionPlan struct {
	Rev      int64  `json:"rev"`      // the revision on which the plan is based
	Count    int    `json:"count"`    // the number of files
	Sessions int    `json:"sessions"` // how many of the files belong to sessions
	Tag      []byte `json:"tag"`
	// UndoBy says what can undo the deletion: the "page", only the "command" doozer undo, or "nothing".
	UndoBy string `json:"undoBy"`
}

// serveDeletionPlan serves the plan for the files below a directory that the sender may read. It writes nothing.
func (rq *request) serveDeletionPlan() error {
	dir, q := rq.parsePath("local")
	if dir == "/" || ctl.Contains(dir) {
		q.fail("the root, /ctl and the directories in /ctl cannot be deleted")
	}
	files := q.compileGlob(dir + "/**")
	if q.err != nil {
		return q.err
	}

	status, err := rq.statusInTime()
	if err != nil {
		return err
	}
	v, err := rq.viewOfGlob(q, &files, func(v visible.View) int { return rq.weighGlobs(v, ofCount, files.String()) })
	if err != nil {
		return err
	}

	plan, bytes := deletionPlan{Rev: v.Applied(), Tag: undo.NewMark(undo.DelDir).Tag(), UndoBy: "page"}, int64(0)
	v.Search(store.Search{Glob: files}, func(f *store.File) bool {
		plan.Count++
		bytes += undo.DeletionBytes(f.Path, len(f.Value))
		if isOfSession(v, f.Path) {
			plan.Sessions++
		}
		return true
	})
	switch {
	case plan.Count == 0:
		return searchError(v, store.ErrNoEnt)
	case undo.IsFinalDeletion(status, plan.Count, func(room int64) bool { return bytes > room }):
		plan.UndoBy = "nothing"
	case plan.Count > maxPlanned:
		plan.UndoBy = "command"
	}
	return rq.sendFound(v, plan)
}
