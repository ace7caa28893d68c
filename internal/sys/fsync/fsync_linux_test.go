package fsync

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

func create(t *testing.T) *os.File {
	f, err := os.Create(filepath.Join(t.TempDir(), "a"))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// needQueue skips a test if the system offers no queue to a Syncer that was used.
func needQueue(t *testing.T, s *Syncer) {
	t.Helper()
	if s.queue == nil {
		testenv.SkipWithout(t, "asynchronous I/O of the kernel")
	}
}

// The structs have the sizes of the kernel's.
func TestLayout(t *testing.T) {
	assert.Equal(t, uintptr(64), unsafe.Sizeof(request{}))
	assert.Equal(t, uintptr(16), unsafe.Offsetof(request{}.command))
	assert.Equal(t, uintptr(20), unsafe.Offsetof(request{}.file))
	assert.Equal(t, uintptr(56), unsafe.Offsetof(request{}.flags))
	assert.Equal(t, uintptr(32), unsafe.Sizeof(event{}))
}

func TestSync(t *testing.T) {
	f := create(t)
	var s Syncer
	defer s.Close()
	for range 100 {
		_, err := f.WriteString("some text")
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, s.Sync(f))
	}
	needQueue(t, &s)
	s.Close()
	assert.Equal(t, nil, s.Sync(f))
}

// The kernel cannot sync a pipe. The error is the same as that of File.Sync, and so is that for a
// closed file.
func TestSyncFails(t *testing.T) {
	r, w, err := os.Pipe()
	assert.Equal(t, nil, err)
	defer r.Close()
	defer w.Close()
	var s Syncer
	defer s.Close()
	for _, sync := range []func(*os.File) error{s.Sync, s.SyncShort, s.SyncShortContent} {
		assert.T(t, errors.Is(sync(w), syscall.EINVAL))
		f := create(t)
		assert.Equal(t, nil, sync(f)) // it still works
		f.Close()
		assert.T(t, errors.Is(sync(f), os.ErrClosed))
	}
}

// Once the disk is slow, the runtime knows of each sync, until the disk is quick again.
func TestSyncShort(t *testing.T) {
	f := create(t)
	var s Syncer
	defer s.Close()
	assert.Equal(t, nil, s.SyncShort(f))
	assert.T(t, s.queue == nil && s.took > 0)
	for _, sync := range []func(*os.File) error{s.SyncShort, s.SyncShortContent} {
		s.took = quickSync
		assert.Equal(t, nil, sync(f))
		needQueue(t, &s)
		assert.T(t, s.took > 0 && s.took != quickSync)
	}
}

// WriteShort writes the same as File.WriteAt, whether or not the runtime knows of it.
func TestWriteShort(t *testing.T) {
	f := create(t)
	var s Syncer
	for _, s.took = range []time.Duration{0, quickSync} {
		for _, at := range []int64{0, 5, 2} {
			n, err := s.WriteShort(f, []byte("hello"), at)
			assert.T(t, n == 5 && err == nil, n, err)
		}
		b, err := os.ReadFile(f.Name())
		assert.T(t, err == nil && string(b) == "hehellollo", string(b), err)
	}
	f.Close()
	_, err := s.WriteShort(f, []byte("hello"), 0)
	assert.T(t, errors.Is(err, os.ErrClosed), err)
}

func TestModTime(t *testing.T) {
	f := create(t)
	info, err := f.Stat()
	assert.Equal(t, nil, err)
	got, err := ModTime(f.Name())
	assert.T(t, err == nil && got.Equal(info.ModTime()), got, err)
	_, err = ModTime(f.Name() + "x")
	assert.T(t, errors.Is(err, os.ErrNotExist), err)
}

// A descriptor with a deadline in the past stands for one that the poller cannot watch.
func TestSyncWithoutPoller(t *testing.T) {
	f := create(t)
	var s Syncer
	defer s.Close()
	assert.Equal(t, nil, s.Sync(f))
	needQueue(t, &s)
	assert.Equal(t, nil, s.queue.done.SetReadDeadline(time.Unix(1, 0)))
	for range 10 {
		_, err := f.WriteString("some text")
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, s.Sync(f))
	}
}

// Without a queue, File.Sync does the work.
func TestSyncWithoutQueue(t *testing.T) {
	s := Syncer{plain: true}
	defer s.Close()
	assert.Equal(t, nil, s.Sync(create(t)))
	assert.T(t, s.queue == nil)
}
