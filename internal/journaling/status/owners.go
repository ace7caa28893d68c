package status

import (
	"io/fs"
	"os/user"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// IsDenied reports whether the problem of a journal is that it may not use its files. Problems
// arrive as text, from other programs and releases.
func IsDenied(problem string) bool { return strings.Contains(problem, fs.ErrPermission.Error()) }

// DescribeOwners names the owner of a data directory, and the first other owner of a file in it, as
// after a run as root. It returns "" if the file system has no owners.
func DescribeOwners(fsys fsenv.FS, dir string) string {
	owner := ownerID(fsys, dir)
	if owner == "" {
		return ""
	}
	text := dir + " belongs to " + userName(owner)
	entries, _ := fsys.ReadDir(dir) // If dir is unreadable, its own owner is the explanation.
	for _, e := range entries {
		if other := ownerID(fsys, filepath.Join(dir, e.Name())); !e.IsDir() && other != "" && other != owner {
			return text + ", but has files of " + userName(other)
		}
	}
	return text
}

func userName(id string) string {
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return "user " + id
}
