package main

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
)

// asked is what status says of a folder.
func asked(t *testing.T, dir string, flags ...string) (exit int, out, errs string) {
	t.Helper()
	var o, e bytes.Buffer
	exit = run(t.Context(), append([]string{"status", "-d", dir}, flags...), nil, &o, &e)
	return exit, o.String(), e.String()
}

// A status is read back as it was written, whatever was there before. A missing or incomplete one
// is an error.
func TestStatusFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, status.FileName)
	exit, _, errs := asked(t, dir)
	assert.Equal(t, exitMissing, exit, errs)
	assert.T(t, strings.Contains(errs, "does not run there, or has just begun"), errs)
	for _, text := range []string{"", " ", `{"pid": 5, "clus`} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o644))
		exit, _, errs = asked(t, dir)
		assert.Equal(t, exitDamage, exit, errs)
		assert.T(t, strings.Contains(errs, "is not written yet: is the disk full?"), errs)
	}

	assert.Equal(t, nil, os.WriteFile(path, bytes.Repeat([]byte("x"), 10_000), 0o644))
	h := newState("").get(time.Now())
	h.Cluster, h.Durable = "c", 7
	assert.Equal(t, nil, h.Save(dir))
	exit, out, errs := asked(t, dir)
	assert.Equal(t, 0, exit, errs)
	assert.T(t, strings.Contains(out, "cluster    c\n") && strings.Contains(out, "durable    7, as of "), out)
	h.LagSeconds = 5
	assert.Equal(t, nil, h.Save(dir))
	exit, _, errs = asked(t, dir, "-max-lag", "4s")
	assert.T(t, exit == exitDamage && strings.Contains(errs, "behind for 5 s"), errs)
}

// A status is of a tool that has the folder's lock.
func TestStatusOfTheDead(t *testing.T) {
	dir := t.TempDir()
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	h := newState("").get(time.Now())
	h.Durable = 7
	assert.Equal(t, nil, h.Save(dir))
	exit, _, errs := asked(t, dir)
	assert.Equal(t, 0, exit, errs)
	assert.Equal(t, nil, j.Close())
	exit, _, errs = asked(t, dir)
	assert.T(t, exit == exitDamage && strings.Contains(errs, "it does not run"), errs)
	assert.T(t, !journal.Locked(dir))
}

// The status tells how often the journal itself says that changes are missing; a first segment says
// nothing.
func TestGapsOfJournal(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.MakeAll(dir))
	for name, want := range map[string]int{"good": 0, "gap": 1} {
		a, err := journal.Read(filepath.Join(dir, name))
		assert.Equal(t, nil, err)
		s := newState("")
		s.readArchive(a)
		assert.Equal(t, want, s.get(time.Now()).JournalGaps)
		s.addGap()
		h := s.get(time.Now())
		assert.T(t, h.JournalGaps == want+1 && h.Gaps == 1, h)
	}
}
