// Package status says how a journal is doing. It has the status file that the writer keeps
// (journal.go), the node's view of that file (monitor.go), and the rule for a late journal with the
// sentences about recovery (recovery_text.go).
//
// Nodes, the web page and the command line import it. It builds on every system, and depends on
// neither the writer nor the journal's other files.
package status

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/proto"
)

// FileName is the name of the status file in the directory of a journal.
const FileName = "status.json"

// fileBytes is the length to which the status file is padded. The file is overwritten in place, so a
// status of up to that length can be written while the disk is full.
const fileBytes = 4096

// The writer saves its status each second. A status that is at least this old means that the writer
// hangs.
const (
	staleForNode = 10 * time.Second // the age of the status file at which a node considers the writer hung
	staleForVerb = 15 * time.Second // the age of the status file at which Journal.FindTrouble considers the writer hung
)

// ErrIncomplete is returned by Read if the status file is empty, or has only a part of a status.
var ErrIncomplete = errors.New("the status is incomplete")

// Journal is the content of status.json: the state of a journal, as its writer reports it.
type Journal struct {
	PID     int    `json:"pid"`               // the writer's process id, or 0 after its exit
	Version string `json:"version"`           // the writer's version
	Journal string `json:"journal,omitempty"` // the journal's id, if a node recovers from it
	// Reported is the latest revision that the writer has reported to the cluster as saved.
	Reported   int64   `json:"reported_rev,omitempty"`
	Cluster    string  `json:"cluster"`
	ID         string  `json:"cluster_id"`
	Node       string  `json:"node"`         // the node that is followed
	Durable    int64   `json:"durable_rev"`  // the revision up to which the journal is on disk
	ClusterRev int64   `json:"cluster_rev"`  // the cluster's latest known revision
	LagRevs    int64   `json:"lag_revs"`     // how far Durable is below ClusterRev
	LagSeconds float64 `json:"lag_seconds"`  // how long the journal has been behind
	Snapshot   int64   `json:"snapshot_rev"` // the revision of the newest snapshot
	// SnapshotTime is when the writer learned of the newest snapshot's revision.
	SnapshotTime time.Time            `json:"snapshot_time"`
	JournalGaps  int                  `json:"journal_gaps"` // the number of gaps in the journal's files
	Gaps         int                  `json:"gaps"`         // the number of new gaps since the writer started
	Errors       map[Component]string `json:"errors"`       // the errors of the components that fail now
	Updated      time.Time            `json:"updated"`      // when this status was taken

	// LastContact is when the cluster last answered a backup that is now cut off. LagRevs dates from that
	// time.
	LastContact time.Time `json:"last_contact,omitzero"`

	// Polled is when a backup sent the request that ClusterRev answers. It is zero for a member's journal,
	// which asks only its own node.
	Polled time.Time `json:"polled,omitzero"`

	// NoSnapshot is true if Errors[Watch] is an ErrNoSnapshot.
	NoSnapshot bool `json:"no_snapshot,omitempty"`

	// Loss describes acknowledged writes that this backup has, and its cluster lacks.
	Loss proto.Loss `json:"loss,omitzero"`

	Syncs proto.SyncTimes `json:"syncs,omitzero"`

	// DroppedLogLines counts the lines that the writer could not log since its start.
	DroppedLogLines int64 `json:"dropped_log_lines,omitempty"`

	proto.Verification
}

// HasAllUpTo reports whether a backup has saved every change that its cluster had made by time t, on the
// backup's clock.
func (h *Journal) HasAllUpTo(t time.Time) bool {
	return !h.Polled.Before(t) && h.Durable > 0 && h.LagRevs == 0 && h.Errors[Watch] == ""
}

// Component is a part of the writer that can fail on its own. A success clears only the error of
// the same component.
type Component string

// The components. Their values are keys in the status file, and labels of a metric.
const (
	Disk     Component = "disk"    // changes from the watch cannot be written
	Cluster  Component = "cluster" // The cluster's revision cannot be read.
	Watch    Component = "follow"  // the watch failed, or the snapshot that it begins with
	Snapshot Component = "keeper"  // the journal has no new snapshot, or its old files cannot be removed
	Space    Component = "space"   // the disk is nearly full
	Report   Component = "report"  // the durable revision cannot be written to the store
	Verify   Component = "verify"  // the newest tree is damaged, or the files cannot be verified
	ID       Component = "id"      // the id of a member's journal is lost
)

// Components returns all components.
func Components() []Component {
	return []Component{Disk, Cluster, Watch, Snapshot, Space, Report, Verify, ID}
}

// Read returns the status in the directory of a journal. Its error is ErrIncomplete, or that of the file
// system.
func Read(fsys fsenv.FS, dir string) (*Journal, error) {
	text, err := fsys.ReadFile(filepath.Join(dir, FileName))
	if err != nil {
		return nil, err
	}

	j := new(Journal)
	if err := json.Unmarshal(text, j); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return j, nil
}

// Save overwrites the status file in dir in place, and truncates it after the new text.
func (j *Journal) Save(fsys fsenv.FS, dir string) error {
	var b bytes.Buffer
	if err := j.WriteJSON(&b); err != nil {
		return err
	}

	b.Write(bytes.Repeat([]byte(" "), max(0, fileBytes-b.Len())))
	file, err := fsys.OpenFile(filepath.Join(dir, FileName), os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}

	_, err = file.Write(b.Bytes())
	if err == nil {
		err = file.Truncate(int64(b.Len()))
	}
	return errors.Join(err, file.Close())
}

// WriteJSON writes the status as indented JSON.
func (j *Journal) WriteJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(j)
}

// FindTrouble returns an error unless everything is fine. held is whether a process has locked the
// journal's directory. It is also true if that is unknown, as for a user who cannot open the lock.
func (j *Journal) FindTrouble(held bool, maxLag time.Duration, now time.Time) error {
	age := now.Sub(j.Updated)
	switch {
	case j.PID == 0 && held:
		return fmt.Errorf("the journal writer is not running, or has just started: it ended at %s", formatTime(j.Updated))
	case j.PID == 0:
		return fmt.Errorf("the journal writer is not running: it ended at %s", formatTime(j.Updated))
	case !held:
		return fmt.Errorf("the journal writer is not running: its last sign of life was at %s", formatTime(j.Updated))
	case age > staleForVerb:
		return fmt.Errorf("the journal writer hangs: its last sign of life was at %s", formatTime(j.Updated))
	case len(j.Errors) > 0:
		return errors.New("failing: " + j.ErrorText())
	case j.Durable == 0:
		return errors.New("nothing is durable yet: the first snapshot is under way")
	case j.LagSeconds > maxLag.Seconds():
		return fmt.Errorf("the journal has been behind for %.0f s", j.LagSeconds)
	case j.Loss.Rev > 0:
		return fmt.Errorf("the cluster has lost acknowledged writes: recover them from %s, and then move that snapshot out of the directory",
			j.Loss.Snapshot)
	}
	return nil
}

// ErrorText returns all errors in one line.
func (j *Journal) ErrorText() string {
	var texts []string
	for _, what := range slices.Sorted(maps.Keys(j.Errors)) {
		texts = append(texts, fmt.Sprintf("%s: %s", what, j.Errors[what]))
	}
	return strings.Join(texts, "; ")
}

// formatTime formats a time for people, and returns "an unknown time" for the zero time.
func formatTime(t time.Time) string {
	if t.IsZero() {
		return "an unknown time"
	}
	return t.UTC().Format(time.RFC3339)
}
