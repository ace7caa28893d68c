package writer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// A journal that begins empty because its disk is not mounted yet hides the one on that disk. If all
// journals of a cluster did that, it would begin empty, too. So a new journal waits for the disk that
// /etc/fstab has for its directory.

// mountPoints returns the mount points in a table in the form of fstab(5), except for the root. It omits
// bind mounts, because it cannot be detected whether they are mounted.
func mountPoints(fstab string) (points []string) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(fstab) {
		f := strings.Fields(line)
		if len(f) < 3 || strings.HasPrefix(f[0], "#") || !strings.HasPrefix(f[1], "/") {
			continue
		}
		if len(f) > 3 &&
			slices.ContainsFunc(strings.Split(f[3], ","), func(o string) bool { return o == "bind" || o == "rbind" }) {
			continue
		}
		if point := filepath.Clean(unescape.Replace(f[1])); point != "/" {
			points = append(points, point)
		}
	}
	return points
}

// mountPointOf returns the deepest of the mount points that contains dir, or "" if there is none.
func mountPointOf(points []string, dir string) (point string) {
	for _, p := range points {
		inside := dir == p || strings.HasPrefix(dir, p+"/")
		if inside && len(p) > len(point) {
			point = p
		}
	}
	return point
}

// missingDisk returns the directory at which a disk for dir should be mounted, or "" if nothing is
// missing.
func missingDisk(fsys fsenv.FS, fstab, dir string) (string, error) {
	dir, err := resolve(fsys, dir)
	if err != nil {
		return "", err
	}
	point := mountPointOf(mountPoints(fstab), dir)
	if point == "" {
		return "", nil
	}
	if mounted, err := fsys.IsMounted(point); err != nil || mounted {
		return "", err
	}
	return point, nil
}

// resolve returns a path without symbolic links. Its last components need not exist.
func resolve(fsys fsenv.FS, path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	real, err := fsys.Resolve(path)
	if !errors.Is(err, fs.ErrNotExist) || path == "/" {
		return real, err
	}
	dir, err := resolve(fsys, filepath.Dir(path))
	return filepath.Join(dir, filepath.Base(path)), err
}

// isNew reports whether dir has no journal.
func isNew(d journal.Disk, dir string) bool {
	if _, err := d.ReadID(dir); !errors.Is(err, journal.ErrNoID) {
		return false
	}
	_, err := d.Read(dir)
	return isAny(err, journal.ErrNotJournal, fs.ErrNotExist)
}

// maxMountWait is how long a writer under systemd waits for its disk before it exits. The service's
// mount namespace may not show later mounts, so only a restart reveals them.
const maxMountWait = 30 * time.Second

// awaitDisk waits until the disk of a new journal is mounted. It says once that it waits. It
// returns an error if a service has to be started again to see the disk.
func awaitDisk(ctx context.Context, cfg *Config) error {
	begun, told := time.Now(), false
	for {
		fstab, err := cfg.storage.FS().ReadFile(cfg.Fstab)
		if err != nil || !isNew(cfg.storage, cfg.Dir) {
			return nil
		}

		point, err := missingDisk(cfg.storage.FS(), string(fstab), cfg.Dir)
		if err != nil || point == "" {
			return err
		}

		missing := fmt.Errorf("the disk for %s is not mounted, so the journal waits: mount it (mount %s), or remove its line from %s",
			cfg.Dir, point, cfg.Fstab)
		if !told {
			cfg.Log.Warn(missing.Error())
			cfg.tellWaiting(missing.Error())
			told = true
		}
		if cfg.Service != nil && time.Since(begun) >= maxMountWait {
			return missing
		}
		if !wait.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}
