package memdisk

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// user makes random calls in a folder. Two users with the same seed make the same calls.
type user struct {
	fsys   fsenv.FS
	top    string
	random *rand.Rand
	files  []fsenv.File
	locks  []fsenv.Lock
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func (u *user) path() string {
	return filepath.Join(u.top, pick(u.random, "a", "a", "b", "b", "d", "d/a", "d/e", "d/e/a"))
}

// describe returns the results of a call, without what may differ between file systems.
func describe(call string, results ...any) string {
	for i, result := range results {
		switch r := result.(type) {
		case error:
			if no, ok := errors.AsType[syscall.Errno](r); ok {
				results[i] = no
			} else if errors.Is(r, fs.ErrClosed) {
				results[i] = fs.ErrClosed
			}
		case fs.FileInfo:
			results[i] = r.Name() + "/"
			if !r.IsDir() {
				results[i] = fmt.Sprintln(r.Name(), r.Mode(), r.Size())
			}
		case []byte:
			results[i] = string(r)
		}
	}
	return fmt.Sprintf("%s: %q", call, fmt.Sprintln(results...))
}

func (u *user) callWithPath() string {
	path, other := u.path(), u.path()
	switch u.random.IntN(11) {
	case 0:
		return describe("MkdirAll", u.fsys.MkdirAll(filepath.Dir(path), 0o700))
	case 1:
		return describe("Remove", u.fsys.Remove(path))
	case 2:
		return describe("Rename fails", u.fsys.Rename(path, other) != nil) // the order of checks may differ
	case 3:
		info, err := u.fsys.Stat(path)
		return describe("Stat", info, err)
	case 4:
		b, err := u.fsys.ReadFile(path)
		return describe("ReadFile", b, err)
	case 5:
		entries, err := u.fsys.ReadDir(filepath.Dir(path))
		return describe("ReadDir", entries, err)
	case 6:
		return describe("Chmod", u.fsys.Chmod(path, 0o750))
	case 7:
		a, errA := u.fsys.Stat(path)
		b, errB := u.fsys.Stat(other)
		return describe("SameFile", errA == nil && errB == nil && u.fsys.SameFile(a, b))
	}

	flag := pick(u.random, os.O_RDONLY, os.O_RDWR, os.O_RDWR|os.O_CREATE, os.O_WRONLY|os.O_CREATE|os.O_EXCL,
		os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	f, err := u.fsys.OpenFile(path, flag, 0o600)
	if err == nil {
		u.files = append(u.files, f)
	}
	return describe("OpenFile", flag, err)
}

func (u *user) callWithFile() string {
	f := pick(u.random, u.files[max(0, len(u.files)-4):]...)
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		return describe("Stat", info, err)
	}

	b := bytes.Repeat([]byte{byte('a' + u.random.IntN(26))}, 1+u.random.IntN(700))
	at := u.random.Int64N(1500)
	switch u.random.IntN(9) {
	case 0:
		n, err := f.Read(b)
		return describe("Read", b[:n], err)
	case 1:
		n, err := f.ReadAt(b, at)
		return describe("ReadAt", b[:n], err)
	case 2:
		n, err := f.Write(b)
		return describe("Write", n, err)
	case 3:
		n, err := f.WriteAt(b, at)
		return describe("WriteAt", n, err)
	case 4:
		at, err := f.Seek(at-300, u.random.IntN(3))
		return describe("Seek", at, err)
	case 5:
		return describe("Truncate", f.Truncate(at))
	case 6:
		return describe("Close", f.Close(), f.Close())
	case 7:
		return describe("Chmod", f.Chmod(0o640))
	}
	return describe("Stat", info)
}

func (u *user) callWithLock() string {
	l := pick(u.random, u.locks...)
	if err := l.Unlock(); err != nil {
		return describe("Unlock", err)
	}
	ok, err := pick(u.random, l.TryLock, l.TryRLock)()
	return describe("TryLock", ok, err)
}

func (u *user) call() string {
	switch kind := u.random.IntN(8); {
	case kind == 0:
		return u.callWithLock()
	case kind < 4 && len(u.files) > 0:
		return u.callWithFile()
	}
	return u.callWithPath()
}

func newUser(t *testing.T, fsys fsenv.FS, top string, seed uint64) *user {
	u := &user{fsys: fsys, top: top, random: rand.New(rand.NewPCG(seed, 0))}
	if err := fsys.MkdirAll(top, 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range 4 {
		u.locks = append(u.locks, fsys.NewLock(filepath.Join(top, "a"), i%2 == 0))
	}
	return u
}

func (u *user) closeAll() {
	for _, f := range u.files {
		f.Close()
	}
	for _, l := range u.locks {
		l.Unlock()
	}
}

func TestSameResultsAsTheRealFileSystem(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the error numbers are those of Linux")
	}
	for seed := range uint64(50) {
		top := t.TempDir()
		onOS, inMemory := newUser(t, fsenv.OS{}, top, seed), newUser(t, New(seed).Start(), top, seed)
		for i := range 400 {
			if want, got := onOS.call(), inMemory.call(); got != want {
				t.Errorf("seed %d, call %d: %s; want %s", seed, i, got, want)
				break
			}
		}
		onOS.closeAll()
	}
}
