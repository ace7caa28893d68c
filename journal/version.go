package journal

import (
	"fmt"

	"github.com/ha/doozer/store"
)

// The versions of the file format. A file's head holds its version. A program refuses a file with a
// higher version than it knows, because it would misread the tree. A file has the lowest version that
// its content allows.
const (
	formatVersion    = 1
	successorVersion = 2 // a segment with the first record of a recovered cluster
	// formatsVersion is for a tree whose store.Format is above 0. Such a tree can have more characters in
	// paths, larger values, and fields in changes.
	formatsVersion = 3
)

// VersionFor returns Head.Version for a snapshot of a tree with the given store.Format.
func VersionFor(format int) uint32 {
	if format > 0 {
		return formatsVersion
	}
	return formatVersion
}

func checkVersion(version uint32, path string) error {
	if version < formatVersion || version > formatsVersion {
		return fmt.Errorf("%s: the format's version is %d, and this program knows %d to %d",
			path, version, formatVersion, formatsVersion)
	}
	return nil
}

// versionOf returns the version that a file with these records needs.
func versionOf(records []*Record) uint32 {
	version := uint32(formatVersion)
	for _, r := range records {
		if r.Id != "" {
			version = max(version, successorVersion)
		}
		for _, c := range r.Changes {
			if c.needsFormats() {
				return formatsVersion
			}
		}
	}
	return version
}

// needsFormats reports whether the change uses a feature beyond store format 0, so that its journal file
// needs at least the version formatsVersion.
func (c *Change) needsFormats() bool {
	return len(c.Fields) > 0 || c.Created > 0 || len(c.Value) > store.MaxValueOfFormat0 || !store.IsPlainPath(c.Path)
}
