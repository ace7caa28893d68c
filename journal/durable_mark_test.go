package journal

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Data that Withdraw removed was never durable.
func TestMarkAfterWithdraw(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 4, 1)
	j.Keep()
	j.mark.saved = time.Time{}
	j.Begin("local", "ID", 500)
	j.Append(record(501))
	j.Commit()
	if err := j.Withdraw(); err != nil {
		t.Fatal(err)
	}

	if n, all := harms(t, dir); n != 0 {
		t.Errorf("nothing durable is lost, and verify: %q", all)
	}
	j.Close()
}

// Without a readable mark, a tree can be restored, and the writer can begin again.
func TestMarkUnreadable(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 4, 1)
	j.Close()
	path := filepath.Join(dir, markName)
	os.Remove(path)
	os.Mkdir(path, 0o700) // stands for EIO
	if _, err := Read(dir); err != nil {
		t.Errorf("restore: %v", err)
	}
	if _, err := Open(dir, Config{Log: quiet}); err != nil {
		t.Errorf("run: %v", err)
	}
}

// A damaged mark is ignored.
func TestMarkDamaged(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	j.Keep()
	put(t, j, 1, 4, 1)
	j.Close()
	b := mustRead(t, filepath.Join(dir, markName))
	b[0] ^= 8 // "1" becomes "9"
	mustWrite(t, filepath.Join(dir, markName), b)
	j = open(t, dir, Config{})
	put(t, j, 4, 9, 1)
	j.Close()
	if n, all := harms(t, dir); n != 0 {
		t.Errorf("all is there, and verify: %q", all)
	}
}

// The mark never decreases, even if the journal has lost its end.
func TestMarkNeverDecreases(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 31, 1)
	path := j.path
	j.Close()
	b := mustRead(t, path)
	os.Truncate(path, int64(len(b)/2)) // the disk lost it
	j = open(t, dir, Config{})
	j.Close()
	rev, _ := Disk{}.loadMark(dir)
	if rev < revision(30) {
		t.Errorf("the mark was %d, and is %d after an Open and a Close", revision(30), rev)
	}

	a, _ := Read(dir)
	harms := 0
	for f := range a.Verify(nil) {
		if !f.Harmless {
			harms++
		}
	}
	if harms == 0 {
		t.Error("verify: nothing is lost")
	}
}

// After Begin and Close without a snapshot, nothing new was durable, so nothing is lost.
func TestMarkAfterBegin(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 5, 1)
	j.Begin("local", "ID", 500)
	j.Close()
	var log bytes.Buffer
	j = open(t, dir, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	if bytes.Contains(log.Bytes(), []byte("lost")) {
		t.Error("open: ", log.String())
	}

	a, _ := Read(dir)
	for f := range a.Verify(nil) {
		if !f.Harmless {
			t.Error("verify: ", f.Err)
		}
	}
	j.lock.Unlock()
}
