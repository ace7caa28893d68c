package store

import (
	"hash/maphash"
	"sync/atomic"
)

// pathCache is a lossy table from path to id. All states, all readers and the writer share it
// without a lock. An entry may be missing, stale, or belong to another path. Therefore it counts
// only if the version with that id, in the state that is read, has the right path. Otherwise the
// B-tree is searched.
type pathCache struct {
	seed  maphash.Seed
	table atomic.Pointer[[]cacheRow]
}

// cacheRow is one bucket of the pathCache. Each entry holds the lower 32 bits of a path's hash, followed
// by the path's id.
type cacheRow [4]atomic.Uint64

const minCacheRows = 64

func newPathCache() *pathCache {
	h := &pathCache{seed: maphash.MakeSeed()}
	h.resize(minCacheRows)
	return h
}

func (c *pathCache) resize(rows int) {
	table := make([]cacheRow, rows)
	c.table.Store(&table)
}

// growFor makes room for n paths. The larger table starts empty and fills with each lookup, so
// growing causes no pause.
func (c *pathCache) growFor(n int) {
	had := len(*c.table.Load())
	rows := had
	for n > rows*len(cacheRow{})/2 {
		rows *= 2
	}
	if rows > had {
		c.resize(rows)
	}
}

// findVersion returns the id and the version of path, or nil if the cache does not have it.
func (c *pathCache) findVersion(path string, a *versions) (id uint32, v *version) {
	sum := maphash.String(c.seed, path)
	row := c.rowFor(sum)
	for i := range row {
		hint := row[i].Load()
		if uint32(hint>>32) != uint32(sum) || hint == 0 {
			continue
		}
		id = uint32(hint)
		if v = a.get(id); v != nil && v.record().path() == path {
			return id, v
		}
	}
	return 0, nil
}

// guessID returns the first cached id for path without a check, or 0.
func (c *pathCache) guessID(path string) (id uint32) {
	sum := maphash.String(c.seed, path)
	row := c.rowFor(sum)
	for i := range row {
		if hint := row[i].Load(); uint32(hint>>32) == uint32(sum) {
			return uint32(hint)
		}
	}
	return 0
}

// storeID caches the id of path. It replaces an entry with the same hash if there is one, else an
// empty one, else any.
func (c *pathCache) storeID(path string, id uint32) {
	sum := maphash.String(c.seed, path)
	row := c.rowFor(sum)
	at := int(sum>>30) % len(row)
	for i := range row {
		if old := row[i].Load(); old == 0 || uint32(old>>32) == uint32(sum) {
			at = i
			break
		}
	}
	row[at].Store(uint64(uint32(sum))<<32 | uint64(id))
}

func (c *pathCache) rowFor(sum uint64) *cacheRow {
	table := *c.table.Load()
	return &table[sum>>32&uint64(len(table)-1)]
}
