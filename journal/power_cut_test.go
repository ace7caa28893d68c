package journal

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// machineDir is the folder of the journal on a disk in memory.
const machineDir = "/var/lib/journal"

// machine runs one writer after the other on a disk in memory. Each ends at a random call, by a
// kill or a power cut. The records are those of the function record.
type machine struct {
	random *rand.Rand
	disk   *memdisk.Disk
	skips  func(path string) bool // the planted bug: which syncs do nothing

	id      string // that CreateID has returned
	sent    int    // the number of the last record that a writer has seen
	durable int64  // the highest revision that a writer has reported
}

// treeAt returns the files of a revision.
func treeAt(rev int64) map[string]store.File {
	t := &partOfTree{Head: new(Head), Files: map[string]store.File{}}
	for i := 1; revision(i) <= rev; i++ {
		t.applyRecord(record(revision(i)))
	}
	return t.Files
}

// saveTree saves the snapshot of a revision.
func saveTree(d Disk, rev int64) error {
	tree := Tree{Files: treeAt(rev)}
	head := &Head{Cluster: "c", Id: "i", Rev: rev}
	return d.SaveSnapshotAs(SnapshotPath(machineDir, rev), 0, head, tree.Match(store.MustCompileGlob("/**")))
}

// runMachine returns the first broken promise in the life of a machine.
func runMachine(seed uint64, skips func(path string) bool) error {
	m := &machine{random: rand.New(rand.NewPCG(seed, 1)), disk: memdisk.New(seed), skips: skips}
	for range 12 {
		m.runWriter()
		m.disk.Intercept(nil)
		m.disk.SetFaults(memdisk.Faults{})
		m.disk.Unfill()
		if err := m.check(); err != nil {
			return err
		}
	}
	return nil
}

// runWriter works on the journal until its process is killed, or the power is cut.
func (m *machine) runWriter() {
	p := m.disk.Start()
	stop := m.disk.CutPower
	if m.random.IntN(2) == 0 {
		stop = p.Kill
	}
	defer stop()

	calls, stopped := m.random.IntN(200), false
	beforeSync := m.random.IntN(2) == 0 // then the most is at stake
	m.disk.Intercept(func(c memdisk.Call) error {
		if calls--; calls < 0 && (c.Op == memdisk.Sync || !beforeSync) {
			stopped = true
			stop()
		}
		if c.Op == memdisk.Sync && m.skips(c.Path) {
			return memdisk.ErrSkipSync
		}
		return nil
	})

	d := Disk{p}
	id, err := d.CreateID(machineDir, 0)
	if err != nil {
		return
	}
	j, err := Open(machineDir, Config{Log: quiet, SegmentBytes: 2000, Ahead: m.random.IntN(2) == 0, Disk: d})
	if err != nil {
		return
	}

	for !stopped {
		m.drawFaults()
		if m.step(d, j) == nil && j.Rev() > 0 {
			m.id, m.durable = id, max(m.durable, j.Rev())
		}
		time.Sleep(markInterval / 3)
	}
}

// drawFaults lets the disk fail during some steps.
func (m *machine) drawFaults() {
	m.disk.SetFaults(memdisk.Faults{})
	m.disk.Unfill()
	switch m.random.IntN(12) {
	case 0:
		m.disk.SetFaults(memdisk.Faults{WriteErrors: 0.3})
	case 1:
		m.disk.SetFaults(memdisk.Faults{SyncErrors: 0.5})
	case 2:
		m.disk.Fill(m.random.Int64N(3 * blockBytes))
	}
}

// step does one of the things that a writer does.
func (m *machine) step(d Disk, j *Journal) error {
	switch op := m.random.IntN(16); {
	case j.Rev() == 0 || op == 0:
		return m.beginAfterGap(d, j)
	case op == 1:
		return saveTree(d, j.Rev())
	case op == 2:
		a, err := d.Read(machineDir)
		if err == nil {
			_, err = a.Prune(Retention{Bytes: 1}, time.Time{})
		}
		return err
	}
	return m.commitRecords(j)
}

// beginAfterGap lets the journal continue with a snapshot of a later revision.
func (m *machine) beginAfterGap(d Disk, j *Journal) error {
	m.sent += 1 + m.random.IntN(3)
	rev := revision(m.sent)
	if err := j.Begin("c", "i", rev); err != nil {
		return err
	}
	_ = m.commitRecords(j) // the next step repeats a commit that fails
	if err := saveTree(d, rev); err != nil {
		return errors.Join(err, j.Withdraw())
	}
	j.Keep()
	return nil
}

// commitRecords appends the next records, which may fill several sectors, and commits them.
func (m *machine) commitRecords(j *Journal) error {
	last := int(j.Rev()-begin)/3 + len(j.pending)
	for range 1 + m.random.IntN(20) {
		last++
		if err := j.Append(record(revision(last))); err != nil {
			return err
		}
	}
	m.sent = max(m.sent, last)
	return j.Commit()
}

// check returns an error unless a node would find everything that was reported as durable.
func (m *machine) check() error {
	if m.durable == 0 {
		return nil
	}
	d := Disk{m.disk.Start()}
	if id, err := d.ReadID(machineDir); id != m.id {
		return fmt.Errorf("the id is %q (%v); want %q", id, err, m.id)
	}

	latest, err := d.LoadLatest(machineDir)
	if err != nil {
		return fmt.Errorf("want revision %d: %w", m.durable, err)
	}
	if latest.Head.Rev < m.durable {
		return fmt.Errorf("the journal ends at revision %d; want at least %d", latest.Head.Rev, m.durable)
	}

	got, want := map[string]store.File{}, treeAt(latest.Head.Rev)
	for f := range latest.Files() {
		got[f.Path] = f
	}
	same := func(f, g store.File) bool { return f.Rev == g.Rev && string(f.Value) == string(g.Value) }
	if !maps.EqualFunc(got, want, same) {
		return fmt.Errorf("revision %d has %v; want %v", latest.Head.Rev, got, want)
	}
	return nil
}

// machineSeeds is the number of machines in a test.
const machineSeeds = 50

// Everything that was reported as durable survives kills, power cuts, and disks that fail or fill.
func TestPowerCuts(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(machineSeeds) {
			if err := runMachine(seed, func(string) bool { return false }); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		}
	})
}

// TestPowerCuts would notice if any kind of sync were missing.
func TestPowerCutsFindMissingSync(t *testing.T) {
	t.Parallel()
	for what, skips := range map[string]func(path string) bool{
		"new segments":     func(path string) bool { return strings.HasSuffix(path, ".seg"+tempSuffix) },
		"earlier segments": func(path string) bool { return strings.HasSuffix(path, ".seg") },
		"snapshots":        func(path string) bool { return strings.Contains(path, ".snap") },
		"the id":           func(path string) bool { return filepath.Base(path) == idName+tempSuffix },
		"the folder":       func(path string) bool { return filepath.Clean(path) == machineDir },
		"its parent":       func(path string) bool { return path == filepath.Dir(machineDir) },
	} {
		synctest.Test(t, func(t *testing.T) {
			for seed := range uint64(machineSeeds) {
				if err := runMachine(seed, skips); err != nil {
					t.Logf("without syncs of %s, seed %d: %v", what, seed, err)
					return
				}
			}
			t.Errorf("no seed fails without syncs of %s; want one", what)
		})
	}
}

// A journal that went back to an older state must not count before it has a new snapshot, also if
// the power fails while that is taken.
func TestExpectedRevSurvivesPowerCut(t *testing.T) {
	for seed := range uint64(50) {
		disk := memdisk.New(seed)
		d := Disk{disk.Start()}
		j, err := Open(machineDir, Config{Log: quiet, Disk: d})
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, j.Begin("c", "i", begin))
		assert.Equal(t, nil, saveTree(d, begin))
		j.Keep()

		assert.Equal(t, nil, j.ExpectRev(revision(10)))
		assert.Equal(t, nil, j.Begin("c", "i", revision(20)))
		disk.CutPower()
		if _, err := (Disk{disk.Start()}).LoadLatest(machineDir); !errors.Is(err, ErrLost) {
			t.Fatalf("seed %d: LoadLatest returns %v; want ErrLost", seed, err)
		}
	}
}
