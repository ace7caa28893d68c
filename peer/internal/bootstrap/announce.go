package bootstrap

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// announceEvery is the time between two announcements to seeds that are not in this node's cluster. A
// node that founds a cluster waits long enough to receive an announcement: see settleTime.
// announceSeldom applies instead while all of these seeds have a tree, because one of them may be
// registered by another address.
const (
	announceEvery  = settleTime / 4
	announceSeldom = 10 * time.Second
)

// KeepAnnouncing sends hellos to the seeds that are not in this node's cluster, until ctx ends, so that
// nodes which start there find the cluster. This matters if spares have replaced all seeds. While
// recovery is on, it also tells members without a tree about a cluster that has just been recovered. A
// node that has lost its quorum then announces itself, too: the nodes at the seeds may need its tree and
// its journal to recover the cluster. info returns this node's view of consensus.
func (cfg *Config) KeepAnnouncing(
	ctx context.Context,
	me *handshake.Identity,
	st *store.Store,
	info func(context.Context) (consensus.Info, bool),
) {
	if !cfg.MeetsOthers() {
		return
	}

	for { // the other members may not know of the recovered cluster
		others := otherMembers(st.View(), me)
		if len(others) == 0 || hearsMajority(info(ctx)) {
			break
		}
		// Include the seeds: all members may have moved, and a node that has registered its new address
		// may have no slot yet.
		addrs := append(others, cfg.seeds()...)
		slices.Sort(addrs)
		announceTo(ctx, me, slices.Compact(addrs))
		if !wait.Sleep(ctx, announceEvery) {
			return
		}
	}

	wait.Loop(ctx, cfg.Log, st, ctl.NodeFile("*", ctl.Addr), func() time.Duration {
		missing := unregisteredSeeds(st.View(), cfg.seeds())
		switch {
		case len(missing) == 0:
			return 0
		case (canBeRecovered(st.View()) || hearsMajority(info(ctx))) && announceTo(ctx, me, missing):
			return announceSeldom
		}
		return announceEvery
	})
}

// otherMembers returns the addresses of the other members if recovery is on.
func otherMembers(v store.View, me *handshake.Identity) (addrs []string) {
	if !canBeRecovered(v) {
		return nil
	}
	for _, id := range registry.Members(v) {
		if addr := registry.Addr(v, id); id != me.ID && addr != ctl.NoAddr {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

func canBeRecovered(v store.View) bool {
	groups, _ := recovery.GroupsOf(v)
	return len(groups) > 0
}

// RegisteredAddrs returns the addresses of the nodes in a tree.
func RegisteredAddrs(v store.View) (addrs []string) {
	for id := range registry.Nodes(v) {
		if addr := registry.Addr(v, id); addr != "" && addr != ctl.NoAddr {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// unregisteredSeeds returns the seeds at which no node is registered.
func unregisteredSeeds(v store.View, seeds []string) []string {
	for id := range registry.Nodes(v) {
		seeds = slices.DeleteFunc(seeds, func(addr string) bool { return addr == registry.Addr(v, id) })
	}
	return seeds
}

// hearsMajority reports whether the cluster works, as far as this node can see.
func hearsMajority(info consensus.Info, ok bool) bool {
	heard := 0
	for _, m := range info.Members {
		if !m.Suspect {
			heard++
		}
	}
	return ok && heard >= info.Quorum
}

// announceTo sends a hello to all addresses, so that a node without a tree learns where one is. It
// reports whether all of them have a tree.
func announceTo(ctx context.Context, me *handshake.Identity, addrs []string) bool {
	return !slices.ContainsFunc(askEach(ctx, me, addrs), func(w seedReply) bool { return !w.hasTree() })
}

// AskAll asks the nodes at some addresses at the same time, and returns a reply for each.
func AskAll(ctx context.Context, me *handshake.Identity, addrs []string) []recovery.Reply {
	round := askEach(ctx, me, addrs)
	replies := repliesOf(round)
	for i, w := range round {
		replies[i].Quorum = w.Offer.GetQuorum() // repliesOf assumes quorum while recovery is off
	}
	return replies
}

func askEach(ctx context.Context, me *handshake.Identity, addrs []string) []seedReply {
	round := make([]seedReply, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			if hello, err := me.Ask(ctx, addr); err == nil {
				round[i] = replyIn(hello, addr)
			} else {
				round[i] = seedReply{Addr: addr, Problem: cmp.Or(dialError(err), err)}
			}
		})
	}
	asking.Wait()
	return round
}
