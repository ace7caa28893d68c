// Package supported decides which releases can run next to this one. Nodes, "doozerd roll" and
// doozer-etcd refuse a node of any other release, and name the step to take.
package supported

import (
	"fmt"
	"slices"
)

// Oldest is the oldest release whose nodes can be in one cluster with nodes of this release. A cluster of
// an older release keeps its data, but has to stop all its nodes for the upgrade.
const Oldest = "1.11.0"

// Format is the lowest format of mutations with which a node of this release runs: see store/format.go.
// Oldest knows it, so using it rules out no node that could join, and no downgrade.
const Format = 4

// CheckFormat returns an error with the step to take if a running cluster has a format below Format.
func CheckFormat(format int) error {
	if format >= Format {
		return nil
	}
	return fmt.Errorf("the cluster has format %d, and nodes after %s need format %d: "+
		"start each stopped node and its journal with %[2]s, or remove it. The members then raise the format",
		format, Oldest, Format)
}

// Check returns an error with the step to take if the node at addr runs a release before Oldest. version
// is the text that the node reports, such as "v1.9.0". A build that leads to a release, such as
// "v1.11.0-DEV+12.gabc", counts as that release. A text without a version proves nothing, and passes.
func Check(addr, version string) error {
	if numbers := Numbers(version); numbers == nil || slices.Compare(numbers, Numbers("v"+Oldest)) >= 0 {
		return nil
	}
	return &TooOldError{Addr: addr, Version: version}
}

// TooOldError reports a node of a release before Oldest.
type TooOldError struct {
	Addr    string // the node's address or host name
	Version string // the version that the node reports; "": it is known to be too old by another sign
}

func (e *TooOldError) Error() string {
	version := e.Version
	if version == "" {
		version = "a release before " + Oldest
	}
	return fmt.Sprintf("%.100s runs %.60s: stop all nodes, or roll to %s first", e.Addr, version, Oldest)
}

// Numbers returns the three numbers at the start of a version such as v1.2.3-rc.1, or nil.
func Numbers(version string) []int {
	var major, minor, patch int
	if _, err := fmt.Sscanf(version, "v%d.%d.%d", &major, &minor, &patch); err != nil {
		return nil
	}
	return []int{major, minor, patch}
}
