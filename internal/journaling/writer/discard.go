package writer

import (
	"context"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// A node can join a cluster that lacks the data of its journal: on an operator's command, or in the
// few cases that package recovery allows. The node decides that, and tells its writer.

// admitOwnNode returns errOtherCluster unless the journal can follow the connected node. If the node
// has given up the journal's tree, it saves that as a snapshot, and begins the journal again.
func (m *member) admitOwnNode(ctx context.Context) error {
	read := func(path string) ([]byte, int64, error) { return m.c.Get(ctx, path, client.Local()) }
	began := m.c.JournalDiscards()
	if began == 0 {
		return m.who.admitNode(ctx, read)
	}
	next, err := m.clusterAt(ctx, client.Local())
	if err != nil {
		return err
	}
	own := m.who.load()
	if own.cluster.ID == next.ID || own.cluster.Began > began {
		return m.who.admitNode(ctx, read) // the journal has begun again already
	}

	digest, _, err := read(ctl.Digest)
	if err != nil {
		return err
	}
	sameRestore := !own.cluster.Recovered && own.digest != "" && own.digest == string(digest)
	if !own.isNone && !sameRestore {
		var path string
		err := m.runLong(func() (err error) {
			path, err = m.j.SaveDiscarded()
			return err
		})
		if err != nil {
			return fmt.Errorf("%w: save the tree that the node has given up: %w", errStopped, err)
		}
		m.log.Warn("saved the tree that the node has given up; delete the file when you no longer need it", "file", path)
	}

	heard := m.wall.Time()
	rev, err := m.clusterRev(ctx)
	if err != nil {
		return err
	}
	head, err := HeadOf(ctx, m.c, rev, heard)
	if err != nil {
		return err
	}
	m.who.addRoot(next.Root)
	return m.supersede(ctx, 0, 1, head)
}
