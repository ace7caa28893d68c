package keyspace

import (
	"slices"
	"strings"
)

// ListedWatch is the watch of a client, as "doozer watchers" lists it.
type ListedWatch struct {
	Client Watcher
	Keys   Range
}

// ListWatches returns up to limit watches of clients that a change at or below one of the paths would reach.
// The keys are in dir. It leaves out the watches with which the gateway serves locks and elections.
func (m *FeedMemory) ListWatches(dir Dir, paths []string, limit int) (list []ListedWatch) {
	isWholeDir := slices.ContainsFunc(paths, func(path string) bool {
		return strings.HasPrefix(string(dir)+"/", strings.TrimSuffix(path, "/")+"/")
	})
	listed := make(map[*watch]bool) // a range can contain several of the paths
	add := func(w *watch) {
		if len(list) == limit || listed[w] || w.sender == (ownWatcher{}) || dir.isAlwaysEmpty(w.keys) {
			return
		}
		list = append(list, ListedWatch{w.sender, w.keys})
		if !isWholeDir {
			listed[w] = true
		}
	}

	m.eachFeed(func(f *feed) {
		if isWholeDir {
			f.index.all(add)
			return
		}
		for _, path := range paths {
			if key, isKey := dir.key(path); isKey {
				f.index.each(key, add)
			}
		}
	})
	return list
}
