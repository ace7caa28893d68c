package secrets

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/ha/doozer/cmd/internal/cli"
)

// CreateFile writes a new file that only its owner can read. It never replaces a file, and leaves
// none after an error. The file survives a power cut, since it may have the only copy of a secret.
func CreateFile(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	err = cmp.Or(err, giveToSudoUser(f), f.Sync(), f.Close(), cli.SyncFolder(filepath.Dir(path)))
	if err != nil {
		_ = os.Remove(path) // best effort: err already says why the file is unusable
	}
	return err
}
