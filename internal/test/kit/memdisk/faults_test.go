package memdisk

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// save writes a file in the root durably.
func save(t *testing.T, p *Process, name, text string) {
	t.Helper()
	assert.Equal(t, nil, fsenv.WriteFile(p, name, []byte(text), 0o600))
	assert.Equal(t, nil, fsenv.Sync(p, name))
	assert.Equal(t, nil, fsenv.Sync(p, "/"))
}

func openToWrite(t *testing.T, p *Process, name string) fsenv.File {
	t.Helper()
	f, err := p.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	assert.Equal(t, nil, err)
	return f
}

// contents returns the files in the root, such as "a=text b=".
func contents(t *testing.T, d *Disk) string {
	t.Helper()
	p := d.Start()
	entries, err := p.ReadDir("/")
	assert.Equal(t, nil, err)
	var files []string
	for _, e := range entries {
		b, err := p.ReadFile(e.Name())
		assert.Equal(t, nil, err)
		files = append(files, e.Name()+"="+string(b))
	}
	return strings.Join(files, " ")
}

// outcomes returns the different contents that a power cut leaves after some work, sorted. A sector
// of equal letters is shown as one of them in upper case, and a sector of zeros as "0".
func outcomes(t *testing.T, work func(d *Disk, p *Process)) []string {
	t.Helper()
	short := strings.NewReplacer(sectors("o"), "O", sectors("n"), "N", sectors("\x00"), "0")
	seen := make(map[string]bool)
	for seed := range uint64(500) {
		d := New(seed)
		work(d, d.Start())
		d.CutPower()
		left := contents(t, d)
		d.CutPower()
		assert.Equal(t, left, contents(t, d), "want that a second cut changes nothing")
		seen[short.Replace(left)] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

// sectors returns a sector for each letter.
func sectors(letters string) (text string) {
	for _, letter := range letters {
		text += strings.Repeat(string(letter), sectorBytes)
	}
	return text
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got %v; want %v", err, want)
	}
}

func TestPowerCutKeepsWhatWasSynced(t *testing.T) {
	assert.Equal(t, []string{"b=text"}, outcomes(t, func(_ *Disk, p *Process) {
		save(t, p, "a", "a longer text")
		save(t, p, "a", "text")
		assert.Equal(t, nil, p.Rename("a", "b"))
		assert.Equal(t, nil, fsenv.Sync(p, "/"))
	}))
}

func TestPowerCutTearsAtSectors(t *testing.T) {
	assert.Equal(t, []string{"a=ONN", "a=ONO", "a=OON", "a=OOO"}, outcomes(t, func(_ *Disk, p *Process) {
		save(t, p, "a", sectors("ooo"))
		_, err := openToWrite(t, p, "a").WriteAt([]byte(sectors("nn")), sectorBytes)
		assert.Equal(t, nil, err)
	}))
}

func TestPowerCutShortensOrZeroesAnAppend(t *testing.T) {
	assert.Equal(t, []string{"a=x", "a=x\x00", "a=x\x00\x00", "a=xy", "a=xyz"}, outcomes(t, func(_ *Disk, p *Process) {
		save(t, p, "a", "x")
		_, err := openToWrite(t, p, "a").WriteAt([]byte("yz"), 1)
		assert.Equal(t, nil, err)
	}))
}

func TestSyncOfFileDoesNotSaveItsName(t *testing.T) {
	assert.Equal(t, []string{"", "a=x"}, outcomes(t, func(_ *Disk, p *Process) {
		assert.Equal(t, nil, fsenv.WriteFile(p, "a", []byte("x"), 0o600))
		assert.Equal(t, nil, fsenv.Sync(p, "a"))
	}))
}

func TestRenameDoesNotWaitForContent(t *testing.T) {
	assert.Equal(t, []string{"a=", "a=\x00", "a=y"}, outcomes(t, func(_ *Disk, p *Process) {
		save(t, p, "a", "x")
		assert.Equal(t, nil, fsenv.WriteFile(p, "tmp", []byte("y"), 0o600))
		assert.Equal(t, nil, p.Rename("tmp", "a"))
		assert.Equal(t, nil, fsenv.Sync(p, "/"))
	}))
}

func TestChangesOfFolderAreAtomicAndUnordered(t *testing.T) {
	assert.Equal(t, []string{"a=x", "a=x b=y", "b=y c=x", "c=x"}, outcomes(t, func(_ *Disk, p *Process) {
		save(t, p, "a", "x")
		save(t, p, "b", "y")
		assert.Equal(t, nil, p.Rename("a", "c"))
		assert.Equal(t, nil, p.Remove("b"))
	}))
}

func TestSecondSyncDoesNotRepairFailedOne(t *testing.T) {
	assert.Equal(t, []string{"a=0", "a=N"}, outcomes(t, func(d *Disk, p *Process) {
		save(t, p, "a", "")
		assert.Equal(t, nil, fsenv.WriteFile(p, "a", []byte(sectors("n")), 0o600))
		d.SetFaults(Faults{SyncErrors: 1})
		wantError(t, fsenv.Sync(p, "a"), syscall.EIO)
		d.SetFaults(Faults{})
		assert.Equal(t, nil, fsenv.Sync(p, "a"))
		assert.Equal(t, "a="+sectors("n"), contents(t, d))
	}))
}

func TestKillKeepsThePageCacheAndEndsLocks(t *testing.T) {
	d := New(1)
	p, other := d.Start(), d.Start()
	f := openToWrite(t, p, "a")
	_, err := f.Write([]byte("x"))
	assert.Equal(t, nil, err)
	tryLock := func(p *Process) bool {
		ok, err := p.NewLock("a", false).TryLock()
		assert.Equal(t, nil, err)
		return ok
	}
	assert.T(t, tryLock(p) && !tryLock(other), "want one holder of the lock")

	p.Kill()
	_, err = f.Write([]byte("y"))
	wantError(t, err, ErrKilled)
	wantError(t, p.Remove("a"), ErrKilled)
	assert.Equal(t, "a=x", contents(t, d))
	assert.T(t, tryLock(other), "want that the lock ends with its process")

	d.CutPower()
	wantError(t, other.Remove("a"), ErrKilled)
}

func TestPauseAndSlowSyncTakeVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New(1)
		p := d.Start()
		wantSync := func(takes time.Duration, want error) {
			t.Helper()
			begun := time.Now()
			wantError(t, fsenv.Sync(p, "/"), want)
			assert.Equal(t, takes, time.Since(begun))
		}

		p.Pause()
		time.AfterFunc(time.Hour, p.Resume)
		assert.Equal(t, "", contents(t, d)) // other processes go on
		wantSync(time.Hour, nil)

		d.SetFaults(Faults{MinSync: time.Minute})
		wantSync(time.Minute, nil)
		time.AfterFunc(time.Second, d.CutPower)
		wantSync(time.Second, ErrKilled)

		p = d.Start()
		p.Pause()
		time.AfterFunc(time.Second, p.Kill)
		wantSync(time.Second, ErrKilled)
	})
}

func TestFullDisk(t *testing.T) {
	d := New(1)
	p := d.Start()
	wantFree := func(want int64) {
		t.Helper()
		size, free, err := p.Space("/")
		assert.Equal(t, nil, err)
		assert.Equal(t, [2]int64{3 * blockBytes, want}, [2]int64{size, free})
	}
	d.SetCapacity(3 * blockBytes)
	save(t, p, "a", "x")
	wantFree(2 * blockBytes)

	f := openToWrite(t, p, "b")
	n, err := f.Write(make([]byte, 5*blockBytes))
	wantError(t, err, syscall.ENOSPC)
	assert.Equal(t, 2*blockBytes, n)
	_, err = f.WriteAt([]byte("in place"), 0)
	assert.Equal(t, nil, err)

	assert.Equal(t, nil, p.Remove("b"))
	wantFree(0)
	assert.Equal(t, nil, f.Close())
	d.Fill(blockBytes)
	wantFree(blockBytes)
	d.Unfill()
	wantFree(2 * blockBytes)
}

func TestFailingReadsAndWrites(t *testing.T) {
	d := New(1)
	p := d.Start()
	f := openToWrite(t, p, "a")
	d.SetFaults(Faults{ReadErrors: 1, WriteErrors: 1})
	n, err := f.Write([]byte("text"))
	wantError(t, err, syscall.EIO)
	wantError(t, p.Remove("a"), syscall.EIO)
	_, err = p.ReadFile("a")
	wantError(t, err, syscall.EIO)

	d.SetFaults(Faults{})
	assert.Equal(t, "a="+"text"[:n], contents(t, d))
}

func TestEmptiedAndExchangedDisks(t *testing.T) {
	a, b := New(1), New(2)
	p := a.Start()
	save(t, p, "a", "x")
	save(t, b.Start(), "b", "y")
	earlier := a.Image()

	Exchange(a, b)
	a.CutPower()
	assert.Equal(t, "b=y", contents(t, a))
	assert.Equal(t, "a=x", contents(t, b))

	p = a.Start()
	f := openToWrite(t, p, "b")
	a.Empty()
	_, err := f.Write([]byte("z"))
	assert.Equal(t, nil, err)
	_, err = p.Stat("b")
	wantError(t, err, fs.ErrNotExist)

	a.Restore(earlier)
	assert.Equal(t, "a=x", contents(t, a))
}

func TestSameSeedGivesSameFaults(t *testing.T) {
	run := func(seed uint64) string {
		d := New(seed)
		p := d.Start()
		d.SetFaults(Faults{WriteErrors: 0.2, SyncErrors: 0.2})
		var errs []error
		for i := range 30 {
			name := fmt.Sprint(i % 10)
			errs = append(errs, fsenv.WriteFile(p, name, bytes.Repeat([]byte(name), 100*i), 0o600))
			errs = append(errs, fsenv.Sync(p, fmt.Sprint(i%4)))
		}
		d.CutPower()
		return fmt.Sprint(errs, contents(t, d))
	}
	for seed := range uint64(20) {
		first, second := run(seed), run(seed)
		assert.T(t, first == second, "want the same results twice for seed", seed)
	}
	assert.T(t, run(1) != run(2), "want other results for another seed")
}
