//go:build unix

package localfile

import (
	"os"
	"syscall"
)

// keepOwner gives a file the owner of another, if this process may.
func keepOwner(f *os.File, old os.FileInfo) {
	if st, ok := old.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(int(st.Uid), int(st.Gid)) // best effort: usually only root may change the owner
	}
}
