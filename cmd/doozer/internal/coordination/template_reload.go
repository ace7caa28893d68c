package coordination

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ha/doozer/cmd/internal/cli"
)

// dueReload records that a template's output was replaced, and that -reload has not succeeded since. For later runs
// it keeps a mark, an empty hidden file next to the output. Where the mark cannot be created, only this run knows.
type dueReload struct {
	isDue bool
	mark  string // the path of the mark; empty without -reload
}

// useOutput sets the output file, whose links are resolved, and takes over the mark of an earlier run.
func (d *dueReload) useOutput(name string) {
	mark := filepath.Join(filepath.Dir(name), "."+filepath.Base(name)+".reload-due")
	if mark == d.mark {
		return
	}
	old := *d
	if d.mark = mark; old.isDue { // a link leads to another file now
		d.set()
		_ = old.clear() // a mark that stays only causes a further reload
		return
	}
	_, err := os.Lstat(mark)
	d.isDue = err == nil
}

// set records that a reload is due. It has to precede the replacement of the output, since doozer can be killed.
func (d *dueReload) set() {
	if d.mark == "" {
		return
	}
	d.isDue = true
	// The server may run as another user, and read the whole directory.
	if f, err := os.OpenFile(d.mark, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644); err == nil {
		f.Close()
		_ = cli.SyncFolder(filepath.Dir(d.mark)) // the write of the output reports a failing disk
	}
}

// clear records that no reload is due. It returns an error if the mark stays.
func (d *dueReload) clear() error {
	d.isDue = false
	if _, err := os.Lstat(d.mark); err != nil { // on a read-only file system, Remove fails also without a mark
		return nil
	}
	if err := os.Remove(d.mark); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
