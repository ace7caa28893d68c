package journal

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A foreign file whose name has a very high revision does no lasting harm.
func TestStrayNames(t *testing.T) {
	for _, name := range []string{"9000000000000000.snap", "00000099-9000000000000000.seg"} {
		dir := t.TempDir()
		j := based(t, dir, Config{SegmentBytes: 200})
		put(t, j, 1, 31, 1)
		j.Close()
		mustWrite(t, filepath.Join(dir, name), []byte("x"))
		j = open(t, dir, Config{})
		if err := j.Begin("local", "ID", 1000); err != nil {
			t.Errorf("%s: %v", name, err)
		}

		j.Close()
		// the file is removed after something was written
		j = open(t, dir, Config{})
		put(t, j, 31, 32, 1)
		j.Close()
		os.Remove(filepath.Join(dir, name))
		j = open(t, dir, Config{})
		put(t, j, 32, 100, 1)
		saveModel(t, dir, 99)
		j.Rotate()
		put(t, j, 100, 101, 1)
		j.Close()
		a, _ := Read(dir)
		a.Prune(Retention{Revs: 1}, time.Now())
		if left := segments(t, dir); len(left) > 2 {
			t.Errorf("%s: after it was removed %d segments stay for ever", name, len(left))
		}
	}
}

// A foreign file with the highest possible segment number does not stop the numbering.
func TestStrayNumber(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 4, 1)
	j.Close()
	mustWrite(t, filepath.Join(dir, "9223372036854775807-0000000000000100.seg"), nil)
	j = open(t, dir, Config{})
	put(t, j, 4, 6, 1)
	t.Log(j.path, j.Rev())
	j.Close()
	a, _ := Read(dir)
	if _, err := a.At(revision(5), nil); err != nil {
		t.Errorf("was durable: %v", err)
	}
}

// Segment numbers may have nine digits.
func TestNineDigits(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	j.next = 99_999_999
	put(t, j, 1, 5, 1)
	j.Rotate()
	put(t, j, 5, 11, 1)
	j.Close()
	revs, _, _ := contents(t, dir)
	if len(revs) != 10 {
		t.Errorf("10 were durable, %d can be read", len(revs))
	}
}

// The name of a folder may contain wildcards.
func TestFolderName(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a[b")
	j, err := Open(dir, Config{Log: quiet})
	if err != nil {
		t.Fatal(err)
	}
	j.Close()
}
