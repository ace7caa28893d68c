package setup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
)

// A rotation that an earlier release has begun continues with the right step.
func TestRotatedFilesOfReleases(t *testing.T) {
	for taken, next := range map[Step]Step{Begin: Switch, Switch: Finish, Finish: Begin} {
		paths, err := filepath.Glob("../../../../internal/test/e2e/testdata/*/" + string(taken) + "/released.cluster")
		assert.T(t, err == nil && len(paths) > 0, err)
		for _, path := range paths {
			text, err := os.ReadFile(path)
			assert.Equal(t, nil, err)
			c, err := parse(string(text))
			assert.Equal(t, nil, err, path)
			assert.Equal(t, next, c.NextStep(), path)
			assert.Equal(t, taken == Finish, c.FinishedAt() != "", path)

			m := newMachine(t, "127.0.0.1")
			install(t, m, string(text), Request{})
			rotated, err := c.Rotate()
			assert.Equal(t, nil, err, path)
			install(t, m, rotated, Request{})
		}
	}
}

func TestRecordOfRelease130(t *testing.T) {
	m := newMachine(t, "db1")
	put(t, m, SettingsFile, "# join keeps these as in the cluster file: http-port=7181 drain members\n")
	r, found := m.readRecord()
	assert.T(t, found)
	assert.Equal(t, record{7181, []string{"drain", "members"}}, r)
}
