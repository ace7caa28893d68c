package journal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
)

// A writer that misses this note after an upgrade or a downgrade would overwrite the only copy of a tree.
func TestDisputeKeepsItsReleasedFormat(t *testing.T) {
	dir := t.TempDir()
	j, note := based(t, dir, Config{}), filepath.Join(dir, "disputed")
	defer j.Close()
	assert.Equal(t, nil, j.disk.MarkDisputed(dir))
	assert.Equal(t, "", string(mustRead(t, note)))

	assert.Equal(t, nil, j.EndDispute())
	_, err := os.Stat(note)
	assert.T(t, os.IsNotExist(err), err)

	mustWrite(t, note, nil)
	isDisputed, err := j.IsDisputed()
	assert.T(t, isDisputed && err == nil, err)
}
