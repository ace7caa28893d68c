package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
)

// The addresses of -a can differ from those that nodes register: they can be tunnels or published
// ports, or lead to another cluster. So "doozer status" asks both.

// sighting is the answer at an address.
type sighting struct {
	addr    string
	cluster string         // its id; "": unknown
	says    *client.Status // nil: there was no answer
}

// surveyAll is surveyNodes with the answers at the given addresses.
func (inv *invocation) surveyAll(ctx context.Context) (*cluster, error) {
	addrs := inv.givenAddrs()
	seen := make([]sighting, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() { seen[i] = inv.lookAt(ctx, addr) })
	}
	cl, err := inv.surveyNodes(ctx, inv.timeouts.node/8)
	asking.Wait()
	if err != nil {
		return nil, err
	}

	cl.addSightings(seen, inv.timeouts.silence)
	if cl.quorum == nil && cl.noQuorum() != nil {
		cl.isRemote = inv.confirmQuorum(ctx, cl)
	}
	return cl, nil
}

// givenAddrs returns the addresses of -a and that of the connected node, each once.
func (inv *invocation) givenAddrs() []string {
	addrs := []string{inv.client.Addr()}
	if given, err := inv.clientConfig(false).ParseURI(inv.addr); err == nil {
		addrs = append(addrs, given.Addrs...)
	}
	slices.Sort(addrs)
	return slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return addr == "" })
}

// lookAt asks the node at an address. Errors leave fields empty: the table has those of members.
func (inv *invocation) lookAt(ctx context.Context, addr string) sighting {
	ctx, cancel := inv.withProbeLimit(ctx)
	defer cancel()
	c, err := inv.dialNode(ctx, addr)
	if err != nil {
		return sighting{}
	}
	defer c.Close()
	id, _, _ := c.Get(ctx, ctl.ID, client.Local())
	says, _ := c.Status(ctx)
	return sighting{addr, string(id), says}
}

// addSightings notes the clusters, and the nodes that answer only at a given address.
func (cl *cluster) addSightings(seen []sighting, silence time.Duration) {
	cl.addrsByID = make(map[string][]string)
	for _, s := range seen {
		if s.cluster != "" {
			cl.addrsByID[s.cluster] = append(cl.addrsByID[s.cluster], s.addr)
		}
		if s.says == nil {
			continue
		}
		if n := cl.findNode(s.says.ID); n != nil && !n.Answers {
			n.setStatus(s.says, silence)
		}
	}
	cl.computeLag()
	cl.findSlowMembers()
}

// leaseLingers is longer than a node can answer reads after the loss of its quorum.
const leaseLingers = 200 * time.Millisecond

// confirmQuorum reports whether the cluster works, although most members have not answered.
func (inv *invocation) confirmQuorum(ctx context.Context, cl *cluster) bool {
	claims := func(n *node) bool { return n.Answers && health.Responsive(n.Says) >= n.Says.Quorum }
	if !slices.ContainsFunc(cl.nodes, claims) || !wait.Sleep(ctx, leaseLingers) {
		return false
	}
	ctx, cancel := inv.withQuorumLimit(ctx, inv.timeouts.node, client.ErrNoQuorum)
	defer cancel()
	_, err := inv.client.Rev(ctx)
	return err == nil
}
