package rights

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// FileFormat is the highest format of users' files that this release reads. Format 2 adds three lines:
//
//	groups add up
//	@oncall until 2030-01-31T18:00:00Z
//	monitor
//
// A node that knows only format 1 finds such a file invalid, and gives its user no permissions. All nodes have
// to decide alike. So the nodes refuse a file of format 2 until each registered node has the entry
// ctl.UserFormat, and refuse an older node while the tree has such a file.
const FileFormat = 2

// The words of format 2.
const (
	// MonitorWord is the line that sets User.Monitor.
	MonitorWord = "monitor"
	addsUpLine  = "groups add up"
	untilWord   = " until "
)

// NeedsNewFormat reports whether the file of the user or group has a line of format 2.
func (u *User) NeedsNewFormat() bool { return u.AddsUp || u.Monitor || len(u.Until) > 0 }

// HasNewFormat reports whether text is a valid file of a user or group, with a line of format 2.
func HasNewFormat(name string, text []byte) bool {
	for line := range strings.Lines(string(text)) { // this loop spares most files the compilation of their globs
		if line = strings.TrimSpace(line); line == MonitorWord || line == addsUpLine || strings.Contains(line, untilWord) {
			u, err := Parse(name, text)
			return err == nil && u.NeedsNewFormat()
		}
	}
	return false
}

// FindNewFormat returns the name of a user or group whose file needs format 2, or "".
func FindNewFormat(v store.View) string {
	names, err := v.Entries(ctl.Users, 0)
	if err != nil {
		return ""
	}
	for name := range names {
		if text, _ := v.Get(FilePath(name)); HasNewFormat(name, text) {
			return name
		}
	}
	return ""
}
