package roll

import (
	"errors"
	"fmt"

	"github.com/ha/doozer/internal/supported"
)

// This file keeps a roll from mixing releases whose nodes refuse each other. It does no I/O.

const upgradeManual = "doozer help doc/upgrade.md#from-an-older-release"

// checkRunningReleases returns an error that names each running node whose release is too old. That
// includes the nodes that the roll leaves out. A silent node does not count: its registration can be left
// over, and the roll restarts it before any node that answers.
func checkRunningReleases(nodes []node) (all error) {
	for _, n := range nodes {
		switch st := n.Says; {
		case st == nil:
		// The oldest builds have no number. Unlike a current build with a custom name, they report no rights.
		case supported.Numbers(st.Version) == nil && st.Rights == "":
			all = errors.Join(all, &supported.TooOldError{Addr: n.Addr})
		default:
			all = errors.Join(all, supported.Check(n.Addr, st.Version))
		}
	}
	if all != nil {
		return fmt.Errorf("%w\nSee %s", all, upgradeManual)
	}
	return nil
}

// checkInstalledRelease returns an error if a restart would give a host a release that is too old.
func checkInstalledRelease(host, installed string) error {
	if supported.Check(host, installed) != nil {
		return fmt.Errorf("%s has the package of %.60s: install %s or a later release there", host, installed, supported.Oldest)
	}
	return nil
}
