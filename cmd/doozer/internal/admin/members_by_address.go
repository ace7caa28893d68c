package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
)

// errNoMemberThere means that no member is at the address to remove or replace. The command then
// succeeds, so that it is safe to repeat.
var errNoMemberThere = errors.New("no member is at that address")

// isAt reports whether a word is the address of a node, its host, or the name of its machine.
func (n *node) isAt(word string) bool {
	host, _, _ := net.SplitHostPort(n.Addr)
	return word != "" && slices.ContainsFunc([]string{n.Addr, host, "[" + host + "]", n.Host}, func(name string) bool {
		return strings.EqualFold(strings.TrimSuffix(name, "."), strings.TrimSuffix(word, "."))
	})
}

// nodesAt returns the members at an address or host, and the other nodes there.
func (cl *cluster) nodesAt(word string) (members, others []*node) {
	for _, n := range cl.nodes {
		switch {
		case !n.isAt(word):
		case n.Slot != "":
			members = append(members, n)
		default:
			others = append(others, n)
		}
	}
	return members, others
}

// listMemberAddrs returns the members' addresses, so that a person can spot a typo.
func (cl *cluster) listMemberAddrs() string {
	var addrs []string
	for _, n := range cl.nodes {
		if n.Slot != "" && n.Addr != "" {
			addrs = append(addrs, subcmd.QuotedWord(n.Addr))
		}
	}
	return strings.Join(addrs, ", ")
}

// findSlotAt returns the slot of the only member at an address or host. It returns nil without an
// error for an unknown word that can also be a mistyped slot or id.
func (cl *cluster) findSlotAt(word string) (*slot, error) {
	switch members, others := cl.nodesAt(word); {
	case len(members) == 1:
		return cl.findSlot(members[0].ID), nil
	case len(members) > 1:
		return nil, cli.Usagef("%d members are at %s: name one by host:port, slot or id", len(members), word)
	case len(others) > 0, strings.ContainsAny(word, ".:") && !strings.ContainsAny(word, "/, "):
		return nil, errNoMemberThere
	}
	return nil, nil
}

// findSuccessor returns the node whose id is word, or else the best candidate for a slot among the nodes
// at that address or host. It returns nil if there is none.
func (cl *cluster) findSuccessor(word string) *node {
	if n := cl.findNode(word); n != nil {
		return n
	}
	members, others := cl.nodesAt(word)
	all := append(others, members...)
	if len(all) == 0 {
		return nil
	}
	return cmp.Or(bestSpare(others), all[0])
}

// checkRepeatable returns an error if word, the address or host of the member to replace, also matches
// the successor. Repeating the command would then replace the successor too.
func (cl *cluster) checkRepeatable(word string, successor *node) error {
	if cl.findSlot(word) == nil && successor.isAt(word) {
		return fmt.Errorf("%w: the spare %s is at %s too: name the member by its id", errRefused, successor.ID, word)
	}
	return nil
}
