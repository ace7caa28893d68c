package status

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
)

func TestTrouble(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		spoil func(h *Journal)
		free  bool // the journal is not locked
		want  string
	}{
		{func(h *Journal) {}, false, ""},
		{func(h *Journal) { h.LagSeconds = 60 }, false, ""},
		{func(h *Journal) { h.PID = 0 }, true, "the journal writer is not running: it ended"},
		{func(h *Journal) { h.PID = 0 }, false, "the journal writer is not running, or has just started: it ended"},
		{func(h *Journal) {}, true, "the journal writer is not running: its last sign"},
		{func(h *Journal) { h.Updated = now.Add(-16 * time.Second) }, false, "the journal writer hangs"},
		{
			func(h *Journal) { h.Errors = map[Component]string{Disk: "full", Snapshot: "x"} },
			false,
			"failing: disk: full; keeper: x",
		},
		{func(h *Journal) { h.Durable = 0 }, false, "nothing is durable yet"},
		{func(h *Journal) { h.LagSeconds = 61 }, false, "the journal has been behind for 61 s"},
	} {
		h := &Journal{PID: 1, Durable: 5, Updated: now.Add(-time.Second)}
		c.spoil(h)
		err := h.FindTrouble(!c.free, time.Minute, now)
		if c.want == "" {
			assert.Equal(t, nil, err)
		} else {
			assert.T(t, err != nil && strings.HasPrefix(err.Error(), c.want), err, c.want)
		}
	}
}

// Programs of other releases read the file, and scripts do. Its length is constant, whatever was
// there before.
func TestFileFormat(t *testing.T) {
	const want = `{
  "pid": 1,
  "version": "v1.2.3",
  "journal": "J",
  "reported_rev": 6,
  "cluster": "c",
  "cluster_id": "ID",
  "node": "a:1",
  "durable_rev": 7,
  "cluster_rev": 9,
  "lag_revs": 2,
  "lag_seconds": 0.5,
  "snapshot_rev": 5,
  "snapshot_time": "2026-10-01T12:00:00Z",
  "journal_gaps": 4,
  "gaps": 3,
  "errors": {
    "disk": "full"
  },
  "updated": "2026-10-01T13:00:00Z"
}
`
	noon := time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)
	j := &Journal{
		PID: 1, Version: "v1.2.3", Journal: "J", Reported: 6, Cluster: "c", ID: "ID", Node: "a:1",
		Durable: 7, ClusterRev: 9, LagRevs: 2, LagSeconds: 0.5, Snapshot: 5, SnapshotTime: noon,
		JournalGaps: 4, Gaps: 3, Errors: map[Component]string{Disk: "full"}, Updated: noon.Add(time.Hour),
	}

	dir := t.TempDir()
	path := filepath.Join(dir, "status.json")
	assert.Equal(t, nil, os.WriteFile(path, bytes.Repeat([]byte("x"), 10_000), 0o644))
	assert.Equal(t, nil, j.Save(fsenv.OS{}, dir))
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	assert.Equal(t, want+strings.Repeat(" ", 4096-len(want)), string(text))

	read, err := Read(fsenv.OS{}, dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, j, read)
}
