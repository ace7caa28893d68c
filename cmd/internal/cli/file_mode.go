package cli

import (
	"fmt"
	"io/fs"
	"os"
	"strconv"
)

// OwnerOnly is the mode of new files without -mode, since values can be secret.
const OwnerOnly fs.FileMode = 0o600

// FileModeHelp explains the flag -mode.
const FileModeHelp = "the `mode` of written files, as in 644 (default: unchanged, or 600 if new)"

// FileMode is the value of the flag -mode, which says who may read the files that a program writes.
// The zero value asks for no mode.
type FileMode struct{ Asked fs.FileMode }

// Of returns the mode for a file that is about to be written. old is the file that it replaces, or nil.
func (m FileMode) Of(old fs.FileInfo) fs.FileMode {
	switch {
	case m.Asked != 0:
		return m.Asked
	case old != nil:
		return old.Mode().Perm()
	}
	return OwnerOnly
}

// OfFolder returns the mode of a new directory for files with mode m. Users who may read the files may
// enter the directory.
func (m FileMode) OfFolder() fs.FileMode {
	perm := m.Of(nil) | 0o700
	return perm | perm&0o444>>2
}

// Apply gives a file the mode from the flag, if there is one.
func (m FileMode) Apply(name string) error {
	if m.Asked == 0 {
		return nil
	}
	if info, err := os.Stat(name); err != nil || info.Mode().Perm() == m.Asked {
		return err
	}
	return os.Chmod(name, m.Asked)
}

// Set reads the flag.
func (m *FileMode) Set(text string) error {
	perm, err := strconv.ParseUint(text, 8, 32)
	if err != nil || perm > 0o777 || perm&0o400 == 0 {
		return fmt.Errorf("invalid mode %.40q: use three octal digits that let the owner read, as in 644", text)
	}
	m.Asked = fs.FileMode(perm)
	return nil
}

// String is empty: the help states the default.
func (m *FileMode) String() string { return "" }
