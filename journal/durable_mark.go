package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// durableMark is a file with a revision that is known to have been durable. If the journal ends
// below it, something was lost. If the journal ends above it, any damage at the end may be an
// unfinished write.
type durableMark struct {
	rev   int64 // the durable revision; it never decreases in normal operation
	dirty bool  // rev has not been written to the file yet
	saved time.Time
	mode  fs.FileMode // the file's permissions
	disk  Disk
}

const (
	markName     = "durable"
	markInterval = time.Second // the minimum time between two writes by Journal.SaveMark
)

// advance records that a revision is durable. It writes the file, unless it did so within interval.
func (m *durableMark) advance(dir string, rev int64, now time.Time, interval time.Duration) error {
	if rev > m.rev {
		m.rev, m.dirty = rev, true
	}
	if !m.dirty || now.Sub(m.saved) < interval {
		return nil
	}
	m.saved = now
	return m.saveFile(dir)
}

// saveFile replaces the file atomically. It does not sync it. After a power failure the file may be
// older or damaged. That is harmless while the journal has the revision of the mark.
func (m *durableMark) saveFile(dir string) error {
	if !m.dirty {
		return nil
	}
	path := filepath.Join(dir, markName)
	if err := fsenv.WriteFile(m.disk.FS(), path+tempSuffix, []byte(markText(m.rev)), m.mode); err != nil {
		return err
	}
	if err := m.disk.FS().Rename(path+tempSuffix, path); err != nil {
		return err
	}
	m.dirty = false
	return nil
}

// syncFile writes the durable mark and, unlike saveFile, syncs it. It is for a revision that the journal
// may lack: only the mark then shows that something was lost, so it has to survive a power failure.
func (m *durableMark) syncFile(dir string) error {
	if m.rev == 0 {
		return nil
	}
	return m.lower(dir, m.rev)
}

// lower reduces the durable mark to at most rev, and writes and syncs its file.
func (m *durableMark) lower(dir string, rev int64) error {
	m.rev = min(m.rev, rev)
	err := fsenv.ReplaceFile(m.disk.FS(), filepath.Join(dir, markName), []byte(markText(m.rev)), m.mode)
	m.dirty = err != nil
	return err
}

// markText returns the content of the file: the revision and a checksum.
func markText(rev int64) string {
	text := strconv.FormatInt(rev, 10)
	return fmt.Sprintf("%s %08x\n", text, messageSum(0, []byte(text)))
}

// loadMark returns the saved revision. It is 0 if the file is missing or has a wrong content, as
// after a power cut. Error: errHiddenEnd, if the file cannot be read.
func (d Disk) loadMark(dir string) (int64, error) {
	b, err := d.FS().ReadFile(filepath.Join(dir, markName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errHiddenEnd, err)
	}
	text, _, _ := strings.Cut(string(b), " ")
	rev, ok := parseNumber(text)
	if !ok || string(b) != markText(rev) {
		return 0, nil
	}
	return rev, nil
}
