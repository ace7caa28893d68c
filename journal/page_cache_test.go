package journal

import (
	"errors"
	"os"
	"runtime"
	"testing"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// A write could not be synced or cut off. The journal begins again after a gap, and is killed
// before the snapshot exists. The unsynced data is only in the page cache, and not in the last
// segment. Open must sync it.
func TestPageCacheBeforeBegin(t *testing.T) {
	dir := t.TempDir()
	synced := map[string]int64{}
	var failSync, failTrunc, killWrite bool
	mk := func(path string) (fsenv.File, error) {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return &sickFile{
			File:      f,
			synced:    synced,
			path:      path[:len(path)-len(tempSuffix)],
			failSync:  &failSync,
			failTrunc: &failTrunc,
			killWrite: &killWrite,
		}, err
	}

	j := based(t, dir, Config{Disk: Disk{hooks{create: mk}}})
	j.Keep()
	put(t, j, 1, 4, 1)
	failSync, failTrunc = true, true
	j.Append(record(revision(4)))
	if j.Commit() == nil {
		t.Fatal("no failure")
	}

	j.Begin("local", "ID", 500)
	j.Append(record(501))
	if err := j.Commit(); err != nil {
		t.Fatal(err)
	}

	j.lock.Unlock() // kill -9
	j = open(t, dir, Config{Disk: Disk{hooks{create: mk, sync: func(path string) error {
		info, err := os.Stat(path)
		synced[path] = info.Size()
		return err
	}}}})

	durable := j.Rev()
	j.lock.Unlock()
	for _, p := range segments(t, dir) {
		os.Truncate(p, synced[p]) // power cut
	}

	a, _ := Read(dir)
	if _, err := a.At(durable, nil); err != nil {
		t.Errorf("reported durable, and lost: %v", err)
	}
}

type sickFile struct {
	*os.File
	synced              map[string]int64
	path                string
	failSync, failTrunc *bool
	killWrite           *bool
	writes              int
}

func (f *sickFile) WriteAt(b []byte, at int64) (int, error) {
	if f.writes++; *f.killWrite && f.writes == 2 {
		runtime.Goexit()
	}
	return f.File.WriteAt(b, at)
}

func (f *sickFile) Sync() error {
	if *f.failSync {
		*f.failSync = false
		return errors.New("eio")
	}
	info, err := f.Stat()
	f.synced[f.path] = info.Size()
	return err
}

func (f *sickFile) Truncate(n int64) error {
	if *f.failTrunc {
		return errors.New("eio")
	}
	return f.File.Truncate(n)
}

// A write could not be synced or cut off, and the process is killed after it began a new segment.
// Open must sync all segments and not only the last one, because a power failure may follow.
func TestPageCacheOfTheLastButOne(t *testing.T) {
	dir := t.TempDir()
	synced := map[string]int64{}
	var failSync, failTrunc, killWrite bool
	mk := func(path string) (fsenv.File, error) {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return &sickFile{
			File:      f,
			synced:    synced,
			path:      path[:len(path)-len(tempSuffix)],
			failSync:  &failSync,
			failTrunc: &failTrunc,
			killWrite: &killWrite,
		}, err
	}

	j := based(t, dir, Config{Disk: Disk{hooks{create: mk}}})
	put(t, j, 1, 4, 1)
	failSync, failTrunc = true, true
	j.Append(record(revision(4)))
	if j.Commit() == nil {
		t.Fatal("no failure")
	}

	killWrite = true
	done := make(chan bool)
	go func() { defer close(done); j.Commit() }()
	<-done
	j.lock.Unlock()
	killWrite, failTrunc = false, false
	j = open(t, dir, Config{Disk: Disk{hooks{create: mk, sync: func(path string) error {
		info, err := os.Stat(path)
		synced[path] = info.Size()
		return err
	}}}})

	durable := j.Rev()
	put(t, j, 5, 8, 1)
	j.Close()
	for _, p := range segments(t, dir) {
		os.Truncate(p, synced[p]) // power cut
	}

	a, _ := Read(dir)
	for _, rev := range []int64{durable, revision(7)} {
		if _, err := a.At(rev, nil); err != nil {
			t.Errorf("reported durable, and lost: %v", err)
		}
	}
}

// stopped is a file whose process is killed between write and fsync.
type stopped struct {
	*os.File
	synced *int64
	kill   *bool
}

func (f stopped) Sync() error {
	if *f.kill {
		runtime.Goexit() // kill -9
	}
	info, err := f.Stat()
	*f.synced = info.Size()
	return err
}

// A process is killed between write and fsync. The next one reads the data from the page cache, and
// continues in a new segment. Then the power fails. So Open has to sync all data that Rev reports
// as durable.
func TestPageCacheIsNotDisk(t *testing.T) {
	dir := t.TempDir()
	var synced int64
	kill := false
	j := based(t, dir, Config{Disk: Disk{hooks{create: func(path string) (fsenv.File, error) {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return stopped{f, &synced, &kill}, err
	}}}})
	put(t, j, 1, 4, 1)
	path := j.path
	kill = true
	done := make(chan bool)
	go func() {
		defer close(done)
		j.Append(record(revision(4)))
		j.Commit()
	}()
	<-done
	j.lock.Unlock()

	j = open(t, dir, Config{Disk: Disk{hooks{sync: func(path string) error {
		info, err := os.Stat(path)
		if !info.IsDir() {
			synced = info.Size()
		}
		return err
	}}}})
	durable := j.Rev() // reported: status, metrics, wait-durable
	put(t, j, 5, 8, 1) // reported, too: in a new segment, which is synced
	last := j.Rev()
	j.lock.Unlock()
	t.Log("reported durable after the restart:", durable, "then", last)

	os.Truncate(path, synced) // the power fails: what was not synced is gone
	a, _ := Read(dir)
	for _, rev := range []int64{durable, last} {
		if _, err := a.At(rev, nil); err != nil {
			t.Errorf("reported durable, and lost: %v", err)
		}
	}
}
