//go:build unix

package savedcopy

import (
	"io/fs"
	"os"
	"syscall"
)

// othersCanWrite reports whether a user other than this process's and root may have written a file.
func othersCanWrite(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return info.Mode()&0o022 != 0 || ok && st.Uid != 0 && int(st.Uid) != os.Geteuid()
}
