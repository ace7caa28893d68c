package reconnect

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
)

// addressBook has the addresses of the cluster's nodes, and their recent failures.
type addressBook struct {
	Addresses
	avoidUntil map[string]Time // for each failed address, until when it is tried last
}

// rank orders addresses by preference, best first. The client compares distances only within one rank: a
// node that has just failed can still seem nearest, because its kernel accepts connections quickly while
// the process hangs.
type rank int

const (
	rankFound  rank = iota // the cluster lists the address
	rankGiven              // only the program gave the address; it may be an alias of a listed node
	rankFailed             // the address has failed within avoidFor
	rankOwn                // the address leads to the node that the client is leaving
	rankNone
)

// replaceAddrs replaces the addresses. A node that has started again has a new id, and its failure
// no longer counts.
func (b *addressBook) replaceAddrs(next Addresses) {
	for id, addr := range next.Found {
		if !b.isRegistered(id) {
			delete(b.avoidUntil, addr)
		}
	}
	b.Addresses = next
}

// allAddrs returns each address once, in an order that does not depend on the map's.
func (b *addressBook) allAddrs() []string {
	addrs := slices.AppendSeq(slices.Clone(b.Given), maps.Values(b.Found))
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// bestAddrs returns the addresses with the best rank among those for which isFree is true. Their order
// is random, so that clients spread over the nodes, but older failures come before newer ones.
func (b *addressBook) bestAddrs(now Time, own *link, isFree func(string) bool, random *rand.Rand) ([]string, rank) {
	var addrs []string
	best, found := rankNone, slices.Collect(maps.Values(b.Found))
	for _, addr := range b.allAddrs() {
		r := rankGiven
		switch {
		case !isFree(addr):
			continue
		case addr == own.addr || addr == b.Found[own.admitted.Node]:
			r = rankOwn
		case now < b.avoidUntil[addr]:
			r = rankFailed
		case slices.Contains(found, addr):
			r = rankFound
		}
		if r < best {
			addrs, best = addrs[:0], r
		}
		if r == best {
			addrs = append(addrs, addr)
		}
	}

	random.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	if best == rankFailed {
		slices.SortStableFunc(addrs, func(x, y string) int { return cmp.Compare(b.avoidUntil[x], b.avoidUntil[y]) })
	}
	return addrs, best
}

// noteFailure notes that the node of a link has failed, also under the address that the cluster has
// for it.
func (b *addressBook) noteFailure(now Time, l *link) {
	if b.avoidUntil == nil {
		b.avoidUntil = make(map[string]Time)
	}
	maps.DeleteFunc(b.avoidUntil, func(_ string, until Time) bool { return until <= now })
	b.avoidUntil[l.addr] = now + avoidFor
	b.avoidUntil[cmp.Or(b.Found[l.admitted.Node], l.addr)] = now + avoidFor
}

// allFailed reports whether each address has failed lately.
func (b *addressBook) allFailed(now Time) bool {
	return !slices.ContainsFunc(b.allAddrs(), func(addr string) bool { return b.avoidUntil[addr] <= now })
}

// isRegistered reports whether the cluster's list of nodes contains id. It is also true if the client
// has no such list. A node that has deleted its registration is about to stop.
func (b *addressBook) isRegistered(id string) bool { return len(b.Found) == 0 || b.Found[id] != "" }

// isListed reports whether the cluster lists a node at an address.
func (b *addressBook) isListed(addr string) bool {
	for _, listed := range b.Found {
		if listed == addr {
			return true
		}
	}
	return false
}

// mayHaveOtherNode reports whether the cluster may have a node other than id. It is true if the client
// has no list of nodes.
func (b *addressBook) mayHaveOtherNode(id string) bool { return len(b.Found) != 1 || b.Found[id] == "" }

// mayBalance reports whether an address may belong to a load balancer, so that the next connection can
// reach another node. That is assumed if the cluster does not list the address, and the program has
// given too few addresses to name each member.
func (b *addressBook) mayBalance(addr string) bool {
	tooFew := len(b.Given) == 1 || len(b.Given) == 2 && len(b.Found) > 2
	return tooFew && slices.Contains(b.Given, addr) && !b.isListed(addr)
}

// sharedAddrs returns the addresses that may belong to a load balancer, and so lead to several nodes.
func (b *addressBook) sharedAddrs() []string {
	return slices.DeleteFunc(slices.Clone(b.Given), func(addr string) bool { return !b.mayBalance(addr) })
}
