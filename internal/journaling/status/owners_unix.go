//go:build unix

package status

import (
	"fmt"
	"syscall"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// ownerID returns the user id of a file's owner, or "" if that is unknown.
func ownerID(fsys fsenv.FS, path string) string {
	if info, err := fsys.Stat(path); err == nil {
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			return fmt.Sprint(st.Uid)
		}
	}
	return ""
}
