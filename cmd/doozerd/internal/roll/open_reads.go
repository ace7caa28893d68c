package roll

import (
	"context"
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/supported"
)

// lastOpenRelease is the last release whose nodes let clients without a login read although users exist.
const lastOpenRelease = "v1.10.0"

// describeLostReaders returns the risk that the upgrade locks out clients which read without a login, or
// "". If it cannot list the users, it assumes that there are some.
func (r *roller) describeLostReaders(ctx context.Context) string {
	if !r.UsersCloseReads || !r.before.leavesOpenRelease() {
		return ""
	}
	type user struct {
		Name string `json:"user"`
	}
	said, err := r.query(ctx, r.via, r.doozer("user", "list", "-o", "json")...)
	if err == nil && !slices.ContainsFunc(decodeLines[user](said), func(u user) bool { return !rights.IsGroup(u.Name) }) {
		return ""
	}
	return "In a cluster with users, the new release refuses reads without a login, also those of monitors and of DNS. " +
		`To keep these readers, add "open-reads = true" to ` + r.Path + ", or give them a login first"
}

// leavesOpenRelease reports whether a node runs lastOpenRelease, and a restart may give a node a later one.
func (s survey) leavesOpenRelease() bool {
	isOpen := func(version string) bool {
		numbers := supported.Numbers(version)
		return numbers != nil && slices.Compare(numbers, supported.Numbers(lastOpenRelease)) <= 0
	}
	return slices.ContainsFunc(s.nodes, func(n node) bool { return n.Says != nil && isOpen(n.Says.Version) }) &&
		slices.ContainsFunc(s.reports, func(rep report) bool {
			return !rep.leftOut && rep.role != backup && !isOpen(rep.installed)
		})
}
