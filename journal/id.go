package journal

import (
	"cmp"
	"crypto/rand"
	"encoding/base32"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ha/doozer/internal/sys/fsenv"
)

const idName = "id"

// ErrNoID reports that the journal in a directory has no id.
var ErrNoID = errors.New("the journal has no id")

// ReadID returns the id of the journal in a directory. A cluster uses the ids to tell its members'
// journals apart when it needs a majority of them. A journal without an id serves only as a backup.
// Error: ErrNoID.
func ReadID(dir string) (string, error) { return Disk{}.ReadID(dir) }

// ReadID returns the id of the journal in dir, like the package-level ReadID, but on the file system d.
func (d Disk) ReadID(dir string) (string, error) {
	id, err := d.readIDFile(filepath.Join(dir, idName))
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%s: %w", dir, ErrNoID)
	}
	return id, err
}

func (d Disk) readIDFile(path string) (string, error) {
	b, err := d.FS().ReadFile(path)
	if err != nil {
		return "", err
	}
	id := strings.TrimSpace(string(b))
	if b, err := base32.StdEncoding.DecodeString(id); err != nil || len(b) != idBytes {
		return "", fmt.Errorf("%s: %.40q %w", path, id, errBadID)
	}
	return id, nil
}

const idBytes = 10

var errBadID = errors.New("is no id")

// CreateID returns the id of the journal in a directory. It creates the directory and the id if they are
// missing. A mode of 0 means 0600. Error: ErrLocked, if another process writes to a journal without an
// id.
func CreateID(dir string, mode fs.FileMode) (id string, err error) {
	return Disk{}.CreateID(dir, mode)
}

// CreateID returns the id of the journal in dir, and creates the id if it is missing, like the
// package-level CreateID, but on the file system d.
func (d Disk) CreateID(dir string, mode fs.FileMode) (id string, err error) {
	if id, err = d.ReadID(dir); !errors.Is(err, ErrNoID) {
		return id, err
	}
	mode = cmp.Or(mode, 0o600)
	if err := d.makeDir(dir, mode); err != nil {
		return "", err
	}

	lock, err := d.lockDir(dir)
	if err != nil {
		if id, readErr := d.ReadID(dir); readErr == nil { // the lock's holder has created the id
			return id, nil
		}
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Unlock()) }()

	if id, err = d.ReadID(dir); !errors.Is(err, ErrNoID) { // another process may have created the id meanwhile
		return id, err
	}
	temp := filepath.Join(dir, idName+tempSuffix)
	if id, err = d.readIDFile(temp); err == nil { // a power cut may have undone the rename: see publishID
		if err := d.writeAgain(temp); err != nil {
			return "", err
		}
		return id, d.publishID(dir, mode)
	}
	if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errBadID) {
		return "", err // do not overwrite an unreadable id that a cluster may rely on
	}
	var b [idBytes]byte
	rand.Read(b[:]) // never fails
	id = base32.StdEncoding.EncodeToString(b[:])
	return id, d.writeID(dir, id, mode)
}

// KeepID writes the id file of a journal again if it was removed while the journal was in use. Call it
// only when the directory has everything that the journal has reported as durable.
func (d Disk) KeepID(dir, id string, mode fs.FileMode) error {
	if _, err := d.ReadID(dir); !errors.Is(err, ErrNoID) {
		return err
	}
	return d.writeID(dir, id, cmp.Or(mode, 0o600))
}

// HasID reports whether the journal's id file still contains id. It returns false if the file is missing
// or damaged, or the disk reports an I/O error. After any other error it returns true.
func (j *Journal) HasID(id string) bool {
	found, err := j.disk.ReadID(j.dir)
	if err == nil {
		return found == id
	}
	return !errors.Is(err, ErrNoID) && !errors.Is(err, errBadID) && !errors.Is(err, syscall.EIO)
}

// RewriteID replaces the file with the journal's id. Call it only when the directory has everything that
// the journal has reported as durable.
func (j *Journal) RewriteID(id string) error { return j.disk.writeID(j.dir, id, j.cfg.Mode) }

func (d Disk) writeID(dir, id string, mode fs.FileMode) error {
	if err := fsenv.WriteFile(d.FS(), filepath.Join(dir, idName+tempSuffix), []byte(id+"\n"), mode); err != nil {
		return err
	}
	return d.publishID(dir, mode)
}

// publishID renames the temporary file with the id. A node can read the id at once, and its cluster
// then counts on it. So the temporary file is durable before, and CreateID takes the id from there
// if a power cut has undone the renaming.
func (d Disk) publishID(dir string, mode fs.FileMode) error {
	path := filepath.Join(dir, idName)
	if err := d.FS().Chmod(path+tempSuffix, mode); err != nil { // set the exact mode, regardless of the umask
		return err
	}

	if err := d.syncFile(path + tempSuffix); err != nil {
		return err
	}
	if err := d.syncDir(dir); err != nil {
		return err
	}
	if err := d.FS().Rename(path+tempSuffix, path); err != nil {
		return err
	}
	return d.syncDir(dir)
}
