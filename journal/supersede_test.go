package journal

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// The revisions of the tests: the cluster K ends, and the recovery D is interrupted.
const (
	endOfK   = 110
	startOfD = 5000
	endOfD   = 5020
)

// interrupted describes how a journal has followed D.
type interrupted struct {
	name      string
	successor bool // by one record; otherwise by Begin
	snapshot  bool // it has one of D
	pruned    bool // nothing of K is left
}

// markedAs returns a record, by which a tree shows that it has a change of a cluster.
func markedAs(id string, rev int64) *Record {
	return &Record{Rev: rev, Changes: []*Change{{Path: "/ctl/of-" + id}}}
}

func (c interrupted) write(t *testing.T, d Disk) {
	t.Helper()
	j, err := Open(machineDir, Config{Log: quiet, Disk: d})
	assert.Equal(t, nil, err)
	save := func(id string, rev int64) {
		head := &Head{Cluster: "c", Id: id, Rev: rev}
		files := filesOf(store.File{Path: "/ctl/of-" + id, Rev: rev})
		assert.Equal(t, nil, d.SaveSnapshotAs(SnapshotPath(machineDir, rev), 0, head, files))
		j.Keep()
	}
	commit := func(r *Record) { assert.Equal(t, nil, errors.Join(j.Append(r), j.Commit())) }

	assert.Equal(t, nil, j.Begin("c", "K", begin))
	save("K", begin)
	commit(markedAs("K", endOfK))
	if first := markedAs("D", startOfD); c.successor {
		first.Id = "D"
		commit(first)
	} else {
		assert.Equal(t, nil, j.Begin("c", "D", startOfD))
	}
	if c.snapshot {
		save("D", startOfD)
	}
	commit(markedAs("D", startOfD+10))
	j.Rotate()
	commit(markedAs("D", endOfD))
	assert.Equal(t, nil, j.Close())

	if c.pruned {
		a, err := d.Read(machineDir)
		assert.Equal(t, nil, err)
		removed, err := a.Prune(Retention{Bytes: 1}, j.mark.saved)
		assert.Tf(t, err == nil && len(removed) > 0, "removed %v (error: %v), want the files of K", removed, err)
	}
}

// supersede lets the journal continue with E, and commits a change of that.
func supersede(d Disk, began, rev int64) error {
	j, err := Open(machineDir, Config{Log: quiet, Disk: d})
	if err != nil {
		return err
	}
	defer j.Close()
	if _, id := j.Cluster(); id != "E" {
		files := filesOf(store.File{Path: "/ctl/of-E", Rev: began})
		if err := j.Supersede(endOfK, began, &Head{Cluster: "c", Id: "E", Rev: rev}, files); err != nil {
			return err
		}
	}
	return errors.Join(j.FinishSupersede(began), j.Append(markedAs("E", j.Rev()+1)), j.Commit())
}

// assertOneCluster returns the newest tree, which has to be complete, and of one cluster.
func assertOneCluster(t *testing.T, d Disk) *Head {
	t.Helper()
	l, err := d.LoadLatest(machineDir)
	assert.Tf(t, err == nil && l.Head.Rev >= endOfK, "got %v (error: %v), want all of K or a later tree", l, err)
	for f := range l.Files() {
		assert.Equal(t, "/ctl/of-"+l.Head.Id, f.Path)
	}
	return l.Head
}

// The power is cut at each call of Supersede. The journal always has a tree that counts, never
// mixes two clusters, and follows at the next attempt.
func TestSupersedeWithPowerCuts(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	for _, c := range []interrupted{
		{name: "one record", successor: true},
		{name: "one record and a snapshot", successor: true, snapshot: true},
		{name: "a snapshot", snapshot: true},
		{name: "a snapshot alone", snapshot: true, pruned: true},
		{name: "an unfinished snapshot"},
	} {
		for _, e := range [][2]int64{{1000, 1005}, {4990, startOfD}, {4990, 6000}, {5015, 5016}} {
			t.Run(fmt.Sprint(c.name, e), func(t *testing.T) {
				for cutAt := 1; c.supersedeUntil(t, cutAt, e[0], e[1]); cutAt++ {
				}
			})
		}
	}
}

// supersedeUntil cuts the power at a call that changes the disk. It reports whether there was one.
func (c interrupted) supersedeUntil(t *testing.T, cutAt int, began, rev int64) (wasCut bool) {
	disk := memdisk.New(uint64(cutAt))
	c.write(t, Disk{disk.Start()})
	calls := 0
	disk.Intercept(func(call memdisk.Call) error {
		if call.Op == memdisk.Sync || call.Op == memdisk.Remove || call.Op == memdisk.Rename {
			if calls++; calls == cutAt {
				disk.CutPower()
			}
		}
		return nil
	})
	err := supersede(Disk{disk.Start()}, began, rev)
	disk.Intercept(nil)
	wasCut = calls >= cutAt
	assert.Tf(t, wasCut || err == nil, "without a power cut: %v", err)

	d := Disk{disk.Start()}
	assertOneCluster(t, d)
	assert.Equal(t, nil, supersede(d, began, rev))
	head := assertOneCluster(t, d)
	assert.Tf(t, head.Id == "E" && head.Rev > rev, "got %v, want a change of E", head)

	a, err := d.Read(machineDir)
	assert.Equal(t, nil, err)
	for finding, err := range a.Verify(nil) {
		assert.Tf(t, err == nil && finding.Harmless, "got %v (error: %v), want a sound journal", finding.Err, err)
	}
	for _, s := range a.Snapshots {
		h, err := s.Head()
		assert.Tf(t, err == nil && (h.Id == "E" || s.Rev < began), "got %v (error: %v), want none of D", h, err)
	}
	if !c.pruned {
		_, err = a.At(endOfK, nil)
		assert.Equal(t, nil, err)
	}
	return wasCut
}
