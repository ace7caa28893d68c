package main

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// A backup by a user with few rights lacks files. undo must not take them for new ones.
func TestUndoKeepsFilesThatWereHiddenFromTheBackup(t *testing.T) {
	saved := &journal.Tree{
		Head:  &journal.Head{Id: "A", Rev: 100},
		Files: map[string]store.File{"/seen": {Path: "/seen", Rev: 50}},
	}
	same, other := runningCluster{Cluster: lineage.Cluster{ID: "A"}}, runningCluster{Cluster: lineage.Cluster{ID: "X"}}
	later := runningCluster{Cluster: lineage.Cluster{ID: "B", Root: "A", Recovered: true}, restored: 10}
	restored := runningCluster{Cluster: lineage.Cluster{ID: "B", Root: "A"}}
	restarted := runningCluster{Cluster: later.Cluster, restored: 4000}
	fromNewer := runningCluster{Cluster: restored.Cluster, source: ctl.Source{Cluster: "A", Rev: 100}}
	hidesUsers := runningCluster{Cluster: restored.Cluster, hidesUsers: true}
	withUser := func(rules string) runningCluster {
		user, err := rights.Parse(ctl.GroupMark+"g", []byte(rules))
		assert.Equal(t, nil, err)
		return runningCluster{Cluster: restored.Cluster, users: []*rights.User{user}}
	}
	for name, c := range map[string]struct {
		cluster runningCluster
		file    undo.File
		refused bool
	}{
		"unchanged":           {same, undo.File{Rev: 100}, true},
		"changed":             {same, undo.File{Rev: 120, Created: 90}, true},
		"after a recovery":    {later, undo.File{Rev: 90, Created: 90}, true},
		"new":                 {same, undo.File{Rev: 120, Created: 101}, false},
		"of a session":        {same, undo.File{Rev: 90, Session: "s"}, false},
		"changed, recovered":  {later, undo.File{Rev: 5000, Created: 90}, true},
		"after a restore":     {restored, undo.File{Rev: 5000, Created: 90}, false},
		"restored, recovered": {restarted, undo.File{Rev: 5000, Created: 90}, false},
		"from a newer state":  {fromNewer, undo.File{Rev: 5000, Created: 90}, true},
		"users are unknown":   {hidesUsers, undo.File{Rev: 5000, Created: 90}, true},
		"hidden from a user":  {withUser("read /seen"), undo.File{Rev: 5000, Created: 90}, true},
		"hidden from no user": {withUser("read /*"), undo.File{Rev: 5000, Created: 90}, false},
		"saved by no user":    {withUser("read /other"), undo.File{Rev: 5000, Created: 90}, false},
		"in another cluster":  {other, undo.File{Rev: 90}, false},
	} {
		u := undoer{foreign: c.cluster.ID == other.ID}
		err := u.checkSaved(saved, c.cluster, "/", undo.Tree{"/seen": {Rev: 50}, "/hidden": c.file})
		assert.Equal(t, c.refused, err != nil, name, err)
		assert.T(t, err == nil || strings.Contains(err.Error(), "1 file that existed then, such as /hidden"), err)
	}
}

func TestUndoKeepsDirectoriesThatAFormerUserHasNotSaved(t *testing.T) {
	user, err := rights.Parse(ctl.GroupMark+"g", []byte("read /web/**"))
	assert.Equal(t, nil, err)
	restored := runningCluster{Cluster: lineage.Cluster{ID: "B", Root: "A"}, users: []*rights.User{user}}
	saved := &journal.Tree{Head: &journal.Head{Id: "A", Rev: 100}, Files: map[string]store.File{"/app/db/host": {Rev: 50}}}
	is := undo.Tree{"/app/revived": {Rev: 5000, Created: 90}, "/other/hidden": {Rev: 5000, Created: 90}}
	assert.Equal(t, []string{"/other/hidden"}, restored.hiddenFiles(saved, is))

	saved.Files[rights.FilePath("ann")] = store.File{Rev: 50} // so an administrator has saved it
	assert.Equal(t, 0, len(restored.hiddenFiles(saved, is)))
}
