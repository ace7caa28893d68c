package client

import (
	"context"
	"strings"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/ctl"
)

// An operator can force a quorum without a majority. The cluster may then continue from an older tree,
// which still has a lock's file that a session has deleted. That file would block its queue for as long
// as the session lives. So a session that has left a queue looks for such files after its first renewal
// in a cluster that may lack writes.

// widenGlob returns a glob that matches dir and everything that glob matches. For example, /a/b and /a/c
// give /a/**. So a session needs no list of its former locks, and a node searches only below their
// common parent.
func widenGlob(glob, dir string) string {
	if glob == "" || glob == dir {
		return dir
	}
	parent := glob[:strings.LastIndex(glob, "/")+1]
	for !strings.HasPrefix(dir, parent) {
		parent = parent[:strings.LastIndex(parent[:len(parent)-1], "/")+1]
	}
	return parent + "**"
}

// noteLeaving notes that the session is about to delete its file in a queue.
func (s *Session) noteLeaving(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leftDirs = widenGlob(s.leftDirs, dir)
}

// noteCluster records the client's current cluster. If that cluster may lack writes of the previous one,
// it starts deleting the session's queue entries that have reappeared.
func (s *Session) noteCluster(now *conn.Cluster) {
	s.mu.Lock()
	before, dirs := s.cluster, s.leftDirs
	s.cluster = now
	s.mu.Unlock()
	if dirs != "" && !now.IsOrContinues(before) {
		s.startBackground(func() { s.deleteRevived(s.ctx, dirs) })
	}
}

// deleteRevived deletes the queue entries that the session no longer wants, in the directories that
// match the glob dirs.
func (s *Session) deleteRevived(ctx context.Context, dirs string) {
	again := func(err error) bool { return err != nil } // retry on any error: even a refused secret can be replaced
	links, err := s.client.readAll(ctx, selection{glob: ctl.Links + s.entryPrefix(dirs) + "*"}, 0, again)
	if err != nil {
		return // the session has ended
	}
	for link := range links.All() {
		path := strings.TrimPrefix(link.Path, ctl.Links)
		_, random, _ := strings.Cut(path, s.entryPrefix(""))
		// An entry's suffix and the session's name both come from rand.Text, so they have the same form.
		isEntry := len(random) == len(s.name) && random == strings.ToUpper(random)
		if isEntry && !s.wantsEntry(path) {
			s.deleteUntilGone(ctx, path)
		}
	}
}
