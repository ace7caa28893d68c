//go:build unix

package secrets

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// giveToSudoUser makes the user who typed sudo the owner of a file in one of that user's directories.
func giveToSudoUser(f *os.File) error {
	var folder syscall.Stat_t
	if os.Geteuid() != 0 || syscall.Stat(filepath.Dir(f.Name()), &folder) != nil ||
		fmt.Sprint(folder.Uid) != os.Getenv("SUDO_UID") {
		return nil
	}
	return f.Chown(int(folder.Uid), int(folder.Gid))
}
