package status

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// afterRoot is a file system whose files belong to root, and whose directories to another user.
type afterRoot struct{ fsenv.OS }

func (afterRoot) ReadFile(string) ([]byte, error) { return nil, syscall.EACCES }

func (afterRoot) Stat(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	st := info.Sys().(*syscall.Stat_t)
	st.Uid = 0
	if info.IsDir() {
		st.Uid = 54329
	}
	return info, nil
}

func TestDeniedJournalNamesOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMonitor(t.TempDir())
		assert.Equal(t, nil, os.WriteFile(filepath.Join(m.dir, FileName), nil, 0o600))
		go m.Follow(fsenv.With(t.Context(), afterRoot{}))
		synctest.Wait()

		want := "permission denied (" + m.dir + " belongs to user 54329, but has files of root)"
		assert.Equal(t, want, m.State().Problem)
		m.SetFailure("open id: permission denied")
		assert.Equal(t, "x; the journal of this node fails: open id: "+want, m.ExplainWait("x"))
		m.SetFailure("no space left")
		assert.Equal(t, "no space left", m.State().Problem)
	})
}
