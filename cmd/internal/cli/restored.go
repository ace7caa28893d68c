package cli

import (
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/lazy"
)

// RestoredCounts counts the settings below /ctl and the keys with etcd leases in a saved tree, for the
// summary of a restore.
type RestoredCounts struct {
	ctl.SettingCounts
	leasedKeys int
}

// etcdLease matches the name of a session that doozer-etcd has created, for any -dir.
var etcdLease = lazy.Regexp(`:[0-9a-f]{16}$`)

// AddFile updates the counts for one file of the saved tree, if it is a setting or ties a key to an etcd
// lease.
func (c *RestoredCounts) AddFile(path string, value []byte) {
	c.Add(path)
	if strings.HasPrefix(path, ctl.Links+"/") && etcdLease().Match(value) {
		c.leasedKeys++
	}
}

// RestoredSettings returns lines for the user that say which settings below /ctl a restore has kept, and
// what it has left out.
func RestoredSettings(c RestoredCounts) []string {
	also := fmt.Sprintf("also: %s, %s, %s", Plural(c.Users, "user", "users"), Plural(c.Groups, "group", "groups"),
		Plural(c.Quotas, "quota", "quotas"))
	if c.HasLease {
		also += ", " + ctl.Lease
	}
	lines := []string{also, "left out: members, sessions and their locks, the mode of writes"}
	if c.leasedKeys > 0 {
		lines = append(lines, "left out: "+Plural(c.leasedKeys, "etcd key with a lease", "etcd keys with leases"))
	}
	return lines
}

// SalvageAdvice follows the error of a restore that has met damage.
const SalvageAdvice = "If you have no other copy, restore what is readable: add -salvage"
