package writer

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
)

const mb = 1 << 20

// The newest tree and its changes take half of a disk, so that the next snapshot always fits.
func TestDiskHasRoomForTheNextSnapshot(t *testing.T) {
	d := disk{size: 1000 * mb, usable: 1000 * mb, free: 600 * mb, snapshot: 300 * mb, changes: 100 * mb}
	assert.T(t, d.mayAdd(100*mb))
	assert.T(t, !d.mayAdd(101*mb))
	assert.Equal(t, int64(0), d.excess(100*mb))
	assert.T(t, d.isCrowded())
	d.free = 399 * mb
	assert.T(t, !d.isCrowded())

	d.size *= 100 // other programs have the rest
	assert.T(t, !d.mayAdd(101*mb))

	assert.T(t, disk{snapshot: 1}.mayAdd(mb)) // the size is unknown
}

// However much space other programs take for a while, the next snapshot fits when they have freed it.
func TestSnapshotFitsAfterShortage(t *testing.T) {
	const size = 1024 * mb
	for tree := int64(8 * mb); tree <= roomFor(size); tree += 8 * mb {
		for taken := int64(0); taken < size-tree; taken += 8 * mb {
			d := disk{size: size, usable: size - taken, free: size - taken - tree, snapshot: tree}
			d.reserved = d.reserve()
			assert.T(t, d.mayAdd(mb), "a shortage stops the writes at once", d)
			for d.free >= mb && d.mayAdd(mb) {
				d.changes, d.free = d.changes+mb, d.free-mb
			}
			assert.T(t, d.free+taken >= tree+d.changes, d)
		}
	}
}

// The history gives way only as far as the next snapshot needs.
func TestDiskGivesUpHistory(t *testing.T) {
	d := disk{size: 1600 * mb, usable: 1600 * mb, free: 700 * mb, history: 500 * mb, snapshot: 300 * mb, changes: 100 * mb}
	assert.Equal(t, int64(0), d.excess(0))
	d.free = 450 * mb
	assert.Equal(t, int64(50*mb), d.excess(0))
	assert.Equal(t, int64(60*mb), d.excess(10*mb))
	d.free = 0
	assert.Equal(t, int64(500*mb), d.excess(0))
}

func TestDiskWarning(t *testing.T) {
	for _, c := range []struct {
		d              disk
		member, backup bool // there is a warning
	}{
		{disk{}, false, false},
		{disk{size: 10000 * mb, usable: 10000 * mb, free: 9000 * mb, snapshot: 1000 * mb}, false, false},
		{disk{size: 10000 * mb, usable: 10000 * mb, free: 6500 * mb, snapshot: 3500 * mb}, true, false}, // it can grow by 1500 MB
		{disk{size: 10000 * mb, usable: 10000 * mb, free: 100 * mb, history: 8900 * mb, snapshot: 1000 * mb}, false, true},
		{disk{size: 10000 * mb, usable: 110 * mb, free: 100 * mb, snapshot: 10 * mb}, true, true}, // other programs fill it
	} {
		assert.Equal(t, c.member, c.d.warning(true) != nil, c.d)
		assert.Equal(t, c.backup, c.d.warning(false) != nil, c.d)
	}
}

func TestLimitKeep(t *testing.T) {
	assert.Equal(t, int64(2e9), limitKeep(newMemberKeep, 0).Bytes)
	assert.Equal(t, int64(2e9), limitKeep(newMemberKeep, 1e12).Bytes)
	assert.Equal(t, int64(1e9), limitKeep(newMemberKeep, 4e9).Bytes)
}

// quietTailer returns a tailer with an open journal, and without a cluster.
func quietTailer(t *testing.T, cfg *Config) *tailer {
	t.Helper()
	j, err := journal.Open(cfg.Dir, journal.Config{Log: cfg.Log, Disk: cfg.storage})
	assert.Equal(t, nil, err)
	f, err := newTailer(cfg, j)
	assert.Equal(t, nil, err)
	return f
}

// A journal of an earlier release keeps what it has.
func TestNewJournalsKeepLess(t *testing.T) {
	for _, c := range []struct {
		name     string
		old, new bool
	}{{"new", false, true}, {"good", true, false}} {
		dir := t.TempDir()
		if c.old {
			assert.Equal(t, nil, testjournal.MakeAll(dir))
		}
		dir += "/" + c.name
		for i := range 2 { // also when it is not empty any longer
			cfg := memberConfig(dir, "")
			cfg.KeepIsDefault = true
			f := quietTailer(t, cfg)
			k := newCompactor(f, cfg, func() time.Duration { return 0 })
			assert.Equal(t, c.new, k.newKeep, c.name)
			assert.Equal(t, nil, k.ages.save())
			assert.Equal(t, nil, f.j.Close())
			if c.new && i == 0 {
				assert.Equal(t, nil, testjournal.Make(dir, false))
			}
		}
	}
}

// makeRoom replaces changes by a snapshot, and then has nothing to do.
func TestMakeRoom(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.MakeAll(dir))
	dir += "/good"
	f := quietTailer(t, memberConfig(dir, ""))
	made, err := f.makeRoom(t.Context(), 10, false)
	assert.Equal(t, nil, err)
	assert.T(t, made)
	made, err = f.makeRoom(t.Context(), 10, true) // the disk refuses more
	assert.Equal(t, nil, err)
	assert.T(t, made)
	made, err = f.makeRoom(t.Context(), 10, true)
	assert.Equal(t, nil, err)
	assert.T(t, !made)
	assert.Equal(t, nil, f.j.Close())

	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(a.Snapshots))
	assert.Equal(t, 1, len(a.Segments))
	latest, err := journal.LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(120), latest.Head.Rev)
}

func TestDiscardedTreeIsNoRoom(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.Make(dir, false))
	assert.Equal(t, nil, os.WriteFile(dir+"/discarded-A-1.snap", make([]byte, mb), 0o600))
	f := quietTailer(t, memberConfig(dir, ""))
	defer f.j.Close()
	_, d, err := f.readDisk()
	assert.Equal(t, nil, err)
	assert.T(t, d.usable-d.free < mb, d)

	d.free, d.usable = 0, 0
	for _, member := range []bool{false, true} {
		assert.T(t, strings.Contains(d.warning(member).Error(), "move discarded-*"), member)
	}
}
