package writer

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
)

func TestMountPoints(t *testing.T) {
	points := mountPoints(`# a comment
UUID=1 / ext4 defaults 0 1
UUID=2	/var/lib	ext4 noauto
UUID=3 none swap sw 0 0
/data /srv/again none bind 0 0
UUID=4 /mnt/my\040disk/ xfs`)

	assert.Equal(t, []string{"/var/lib", "/mnt/my disk"}, points)
	for dir, want := range map[string]string{
		"/":                       "",
		"/var/lib":                "/var/lib",
		"/var/lib/doozer-journal": "/var/lib",
		"/var/library":            "",
		"/mnt/my disk/j":          "/mnt/my disk",
	} {
		assert.Equal(t, want, mountPointOf(points, dir), dir)
	}
}

func TestMissingDisk(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.Symlink(dir, dir+"/link"))
	for _, c := range []struct{ fstab, dir, want string }{
		{"", dir, ""},
		{"x / ext4", dir, ""},
		{"x " + dir + " ext4", dir + "/j", dir},
		{"x " + dir + " ext4", dir + "/link/a/j", dir},
		{"x " + dir + "/disk ext4", dir + "/disk/j", dir + "/disk"}, // its folder is missing, too
		{"x " + dir + "/disk ext4", dir + "/j", ""},
		{"x /proc proc", "/proc/j", ""},
	} {
		point, err := missingDisk(fsenv.OS{}, c.fstab, c.dir)
		assert.Equal(t, nil, err)
		assert.Equal(t, c.want, point, c.fstab, c.dir)
	}
}

func TestIsNew(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.MakeAll(dir))
	assert.T(t, isNew(journal.Disk{}, dir))
	assert.T(t, isNew(journal.Disk{}, dir+"/none"))
	assert.T(t, !isNew(journal.Disk{}, dir+"/good"))
}
