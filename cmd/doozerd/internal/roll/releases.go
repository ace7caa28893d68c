package roll

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/supported"
)

// This file keeps a roll from mixing releases whose nodes refuse each other.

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

// checkFormat returns an error if the cluster's format is too low for an installed release. A node would
// wait after its restart, and its stopped predecessor would hold up the raise. A cluster that does not
// answer passes: its recovery raises the format.
func (r *roller) checkFormat(ctx context.Context) error {
	if r.before.down != nil || !slices.ContainsFunc(r.before.reports, func(rep report) bool {
		return !rep.leftOut && rep.role != backup && rep.installed != "v"+supported.Oldest
	}) {
		return nil
	}
	said, err := r.query(ctx, r.via, r.doozer("walk", "-o", "json", ctl.Format)...)
	if err != nil {
		return nil
	}
	format := 0 // a tree of format 0 can lack the file
	for _, file := range decodeLines[struct{ Value string }](said) {
		format, _ = ctl.FormatNumbers(file.Value)
	}
	return supported.CheckFormat(format)
}
