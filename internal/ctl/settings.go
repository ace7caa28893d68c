package ctl

import "strings"

// IsSetting reports whether a file below Dir is one that administrators set, and that a restored
// cluster therefore keeps: a user, a group, a quota or the lease.
func IsSetting(path string) bool {
	return path == Lease || strings.HasPrefix(path, Users+"/") || strings.HasPrefix(path, Quotas+"/")
}

// SettingCounts says how many settings of each kind a tree has.
type SettingCounts struct {
	Users, Groups, Quotas int
	HasLease              bool
}

// Add counts the file at path if it is a user, a group, a quota or the lease.
func (c *SettingCounts) Add(path string) {
	switch {
	case path == Lease:
		c.HasLease = true
	case strings.HasPrefix(path, Users+"/"+GroupMark):
		c.Groups++
	case strings.HasPrefix(path, Users+"/"):
		c.Users++
	case IsSetting(path):
		c.Quotas++
	}
}

// OldUsersWarning is the warning that an operator gets after restoring a tree that has users.
const OldUsersWarning = "users and secrets that were removed or replaced since the backup work again: " +
	`check them with "doozer user list"`

// IsRestored reports whether a restore keeps the file at path, as far as the path decides. Most files below
// Dir describe nodes and sessions that have ended. The restored paths may need Format. A file in Links is
// kept only if the file that it describes is, so the lease of a session is not.
func IsRestored(path string) bool {
	path = Linked(path)
	return !Contains(path) || IsSetting(path) || path == Format || path == HadUsers ||
		strings.HasPrefix(path, Deletions+"/") || strings.HasPrefix(path, Drained+"/")
}
