package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
)

// Before a forced quorum, the runbook's command lists the writes that only the backup has.
func TestRunbookFindsLaterWrites(t *testing.T) {
	page, err := os.ReadFile("../../doc/recover.md")
	assert.Equal(t, nil, err)
	command := string(regexp.MustCompile(`doozer-backup log .*DURABLE.*`).Find(page))

	dir := t.TempDir()
	j, err := journal.Open(dir, journal.Config{})
	assert.Equal(t, nil, err)
	defer j.Close()
	assert.Equal(t, nil, j.Begin("local", "ID", 100))
	for i, path := range []string{"/a", ctl.Lease, ctl.NodeFile("A", ctl.Applied), ctl.Saved + "/A", ctl.Backups + "/b"} {
		assert.Equal(t, nil, j.Append(&journal.Record{Rev: 101 + int64(i), Changes: []*journal.Change{{Path: path}}}))
	}
	assert.Equal(t, nil, j.Commit())

	for durable, want := range map[int]int{100: 2, 101: 1, 102: 0, 200: 0} {
		sh := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(command, "/var/lib/doozer-backup", ".", 1))
		sh.Dir, sh.Env = dir, append(os.Environ(), fmt.Sprint("DURABLE=", durable))
		out, err := sh.Output()
		assert.Equal(t, nil, err)
		assert.Equal(t, want, strings.Count(string(out), "\n"), durable, string(out))
	}
}
