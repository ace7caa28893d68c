// Package localfile replaces files of this machine, such as an export or a rendered template.
package localfile

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
)

// Replace writes a new file next to the old one of that name and renames it when it is whole
// and the check, if there is one, accepts it. Some files cannot be replaced: those that are mounts
// of their own, or lie in a folder that accepts no new file. They are written in place.
func Replace(name string, mode cli.FileMode, text []byte, check func(staged string) error) error {
	old, err := StatRegular(name)
	if absentOr(err) != nil {
		return err
	}

	dir := filepath.Dir(name)
	staged, err := stageFile(dir, mode.Of(old), old, text)
	inPlace := old != nil && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS))
	if inPlace && check == nil {
		return writeInPlace(name, mode, text)
	}
	if inPlace { // check needs a file, so stage one in the temporary directory
		staged, err = stageFile(os.TempDir(), cli.OwnerOnly, nil, text)
	}
	if err != nil {
		return err
	}
	defer os.Remove(staged) // fails harmlessly after the rename
	if check != nil {
		if err := check(staged); err != nil {
			return err
		}
	}

	if !inPlace {
		err = os.Rename(staged, name)
	}
	switch {
	case inPlace, errors.Is(err, syscall.EBUSY):
		return writeInPlace(name, mode, text)
	case err != nil:
		return err
	}
	return cli.SyncFolder(dir)
}

// stageFile writes a text to a new file in a folder, and returns its name. The file gets the owner
// of old, if there is one and this process may.
func stageFile(dir string, mode fs.FileMode, old fs.FileInfo, text []byte) (name string, err error) {
	f, err := os.OpenFile(filepath.Join(dir, ".doozer-"+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, cli.OwnerOnly)
	if err != nil {
		return "", err
	}

	err = f.Chmod(mode) // Chmod, unlike OpenFile, ignores the umask
	if old != nil {
		keepOwner(f, old)
	}
	if err == nil {
		_, err = f.Write(text)
	}

	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		os.Remove(f.Name())
	}
	return f.Name(), err
}

// writeInPlace overwrites a file. If that fails, for example because the disk is full, it restores
// the old text.
func writeInPlace(name string, mode cli.FileMode, text []byte) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	old, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	if err := overwriteFile(f, len(old), text); err != nil {
		return errors.Join(err, overwriteFile(f, len(text), old))
	}
	if mode.Asked != 0 {
		return f.Chmod(mode.Asked)
	}
	return nil
}

// overwriteFile replaces the content of f, given its current size in the parameter had. It first writes
// the part that extends the file, and removes that part if the write fails. So a full disk leaves the
// old content intact.
func overwriteFile(f *os.File, had int, text []byte) error {
	if had < len(text) {
		if _, err := f.WriteAt(text[had:], int64(had)); err != nil {
			return errors.Join(err, f.Truncate(int64(had)))
		}
	}
	if _, err := f.WriteAt(text[:min(had, len(text))], 0); err != nil {
		return err
	}
	return errors.Join(f.Truncate(int64(len(text))), f.Sync())
}

// maxLinks is how many links there may be on the way to a file, as with the kernel.
const maxLinks = 40

// ResolveLinks follows links to the name of a file that can be replaced: a regular file, or one
// that does not exist yet. A link through /proc, such as /dev/stdout, leads to an open file, which
// cannot be replaced by a rename.
func ResolveLinks(name string) (string, error) {
	for range maxLinks {
		dir, err := filepath.EvalSymlinks(filepath.Dir(name))
		if err != nil {
			return "", err
		}
		if strings.HasPrefix(dir+"/", "/proc/") {
			return "", NotRegular(name)
		}
		name = filepath.Join(dir, filepath.Base(name))
		link, err := os.Readlink(name)
		if err != nil {
			_, err = StatRegular(name)
			return name, absentOr(err)
		}
		if !filepath.IsAbs(link) {
			link = filepath.Join(dir, link)
		}
		name = link
	}
	return "", validate.Error(name + ": too many symbolic links")
}

// StatRegular is os.Stat, but returns an error if the file is not regular. It does not open the
// file: opening a pipe could block.
func StatRegular(name string) (fs.FileInfo, error) {
	st, err := os.Stat(name)
	if err == nil && !st.Mode().IsRegular() {
		err = NotRegular(name)
	}
	return st, err
}

// NotRegular returns the error for a file that is not a regular one.
func NotRegular(name string) error { return validate.Error(name + " is not a regular file") }

// absentOr returns err, or nil if it says that a file does not exist.
func absentOr(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
