package cli

import (
	"fmt"

	"github.com/ha/doozer/internal/ctl"
)

// RestoredSettings returns the lines that say what a restored cluster has below /ctl, and what not.
func RestoredSettings(c ctl.SettingCounts) []string {
	also := fmt.Sprintf("also: %s, %s, %s", Plural(c.Users, "user", "users"), Plural(c.Groups, "group", "groups"),
		Plural(c.Quotas, "quota", "quotas"))
	if c.HasLease {
		also += ", " + ctl.Lease
	}
	return []string{also, "left out: members, sessions and their locks, the mode of writes"}
}

// SalvageAdvice follows the error of a restore that has met damage.
const SalvageAdvice = "If you have no other copy, restore what is readable: add -salvage"
