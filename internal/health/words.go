package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// maxListed limits the items in a finding, so that it stays readable in any cluster.
const maxListed = 5

// list joins items in an order that is the same at all nodes.
func list(items []string, separator string) string {
	items = slices.Sorted(slices.Values(items))
	if more := len(items) - maxListed; more > 0 {
		items = append(items[:maxListed], fmt.Sprintf("and %d more", more))
	}
	return strings.ToValidUTF8(strings.Join(items, separator), "\uFFFD")
}

// subject returns the names, followed by the verb for one or for several.
func subject(names []string, one, several string) string {
	return list(names, ", ") + " " + byNumber(len(names), one, several)
}

func byNumber(n int, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}

// count returns a number with its noun.
func count(n int, noun string) string { return fmt.Sprintf("%d %s", n, byNumber(n, noun, noun+"s")) }

// name names a node by its address, which a person knows, and then by its id, which is new at each
// start.
func name(addr, id string) string {
	if addr == "" || addr == ctl.UnknownAddr {
		return id
	}
	return addr + " (" + id + ")"
}
