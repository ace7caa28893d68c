package secrets

import (
	"cmp"
	"os"
)

// CreateFile writes a new file that only its owner can read. It never replaces a file, and leaves
// none after an error.
func CreateFile(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	err = cmp.Or(err, giveToSudoUser(f), f.Sync(), f.Close())
	if err != nil {
		_ = os.Remove(path) // the first error names the cause
	}
	return err
}
