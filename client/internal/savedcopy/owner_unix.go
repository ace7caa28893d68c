//go:build unix

package savedcopy

import (
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// othersCanWrite reports whether a user other than this process's and root may have written a file.
// The groups of the process are trusted, because Kubernetes lets a pod's fsGroup write all files of
// a volume.
func othersCanWrite(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	groups, _ := os.Getgroups() // after an error, only the effective group is trusted
	others := fs.FileMode(0o022)
	if ok && slices.Contains(append(groups, os.Getegid()), int(st.Gid)) {
		others = 0o002
	}
	return info.Mode()&others != 0 || ok && st.Uid != 0 && int(st.Uid) != os.Geteuid()
}
