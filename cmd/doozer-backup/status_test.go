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
	"github.com/ha/doozer/internal/sys/fsenv"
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
	assert.T(t, strings.Contains(errs, "is not running there, or has just started"), errs)
	for _, text := range []string{"", " ", `{"pid": 5, "clus`} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o644))
		exit, _, errs = asked(t, dir)
		assert.Equal(t, exitDamage, exit, errs)
		assert.T(t, strings.Contains(errs, "is not written yet: is the disk full?"), errs)
	}

	assert.Equal(t, nil, os.WriteFile(path, bytes.Repeat([]byte("x"), 10_000), 0o644))
	h := status.Journal{PID: os.Getpid(), Updated: time.Now()}
	h.Cluster, h.Durable = "c", 7
	assert.Equal(t, nil, h.Save(fsenv.OS{}, dir))
	exit, out, errs := asked(t, dir)
	assert.Equal(t, 0, exit, errs)
	assert.T(t, strings.Contains(out, "cluster    c\n") && strings.Contains(out, "durable    7, as of "), out)
	h.Journal, h.Reported = "J", 5
	assert.Equal(t, nil, h.Save(fsenv.OS{}, dir))
	_, out, _ = asked(t, dir)
	const journalLine = "journal    J, from which the node recovers; reported up to 5\n"
	assert.Tf(t, strings.Contains(out, journalLine), "the status is %q, want the line %q", out, journalLine)
	h.LagSeconds = 5
	assert.Equal(t, nil, h.Save(fsenv.OS{}, dir))
	exit, _, errs = asked(t, dir, "-max-lag", "4s")
	assert.T(t, exit == exitDamage && strings.Contains(errs, "behind for 5 s"), errs)

	h.LastContact = h.Updated.Add(-time.Minute)
	assert.Equal(t, nil, h.Save(fsenv.OS{}, dir))
	_, out, _ = asked(t, dir)
	assert.T(t, strings.Contains(out, showTime(h.LastContact)+"\nlag        0 revisions, 60.0 s since"), out)
}

// A status is of a tool that has the folder's lock.
func TestStatusOfTheDead(t *testing.T) {
	dir := t.TempDir()
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	h := status.Journal{PID: os.Getpid(), Updated: time.Now()}
	h.Durable = 7
	assert.Equal(t, nil, h.Save(fsenv.OS{}, dir))
	exit, _, errs := asked(t, dir)
	assert.Equal(t, 0, exit, errs)
	assert.Equal(t, nil, j.Close())
	exit, _, errs = asked(t, dir)
	assert.T(t, exit == exitDamage && strings.Contains(errs, "the journal writer is not running"), errs)
	assert.T(t, !journal.Locked(dir))
}
