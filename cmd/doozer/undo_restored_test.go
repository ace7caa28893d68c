package main

import (
	"testing"

	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

// testdata/undo_restored.txtar has the clusters with journals.
func TestUndoAfterRestoreNamesTheBackup(t *testing.T) {
	const hint = "use doozer-backup undo"
	inVirtualTime(t, func(t *testing.T) {
		saved := func(yield func(store.File, error) bool) { yield(store.File{Path: "/c/a", Value: []byte("1")}, nil) }
		restore := &peer.Restore{Rev: 1000, FromID: "OLDCLUSTERAAAAAA", FromRev: 100, Files: saved}
		memcluster.StartNode(t, peer.Config{Addr: virtualAddr, Restore: restore})
		c := &virtualCluster{network: virtual.Network(t)}

		c.expect(t, 4, "undo -f /c/a", hint)
		c.expect(t, 22, "undo -f -change 50", hint)
		c.expect(t, 22, "undo -f /deleted", hint)
	})
}
