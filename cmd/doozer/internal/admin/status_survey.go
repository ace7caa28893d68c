package admin

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
)

// The addresses of -a can differ from those that nodes register: they can be tunnels or published
// ports, or lead to another cluster. So "doozer status" asks both.

// sighting is the result of querying one address that the user gave.
type sighting struct {
	addr    string
	cluster string         // the cluster's id, or "" if unknown
	says    *client.Status // the node's status, or nil if it did not answer
}

// surveyAll is like surveyNodes, but also queries the addresses that the user gave.
func surveyAll(ctx context.Context, inv *subcmd.Invocation) (*cluster, error) {
	addrs := inv.GivenAddrs()
	seen := make([]sighting, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() { seen[i] = lookAt(ctx, inv, addr) })
	}
	cl, err := surveyNodes(ctx, inv, inv.Timeouts.Node/8)
	asking.Wait()
	if err != nil {
		return nil, err
	}

	cl.addSightings(seen, inv.Timeouts.Silence)
	if cl.quorum == nil && cl.noQuorum() != nil {
		cl.isRemote = confirmQuorum(ctx, inv, cl)
	}
	return cl, nil
}

// lookAt asks the node at addr for its cluster id and status. An error only leaves fields empty, since
// the status table already shows why a member does not answer.
func lookAt(ctx context.Context, inv *subcmd.Invocation, addr string) sighting {
	ctx, cancel := inv.WithProbeLimit(ctx)
	defer cancel()
	c, err := inv.DialNode(ctx, addr)
	if err != nil {
		return sighting{}
	}
	defer c.Close()
	id, _, _ := c.Get(ctx, ctl.ID, client.Local())
	says, _ := c.Status(ctx)
	return sighting{addr, string(id), says}
}

// addSightings records which cluster is behind each of the user's addresses, and the status of nodes
// that answer there but not at their registered address.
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

// leaseLingers is the wait for a node's read lease to expire. Until then, a node that has lost quorum
// may still answer reads.
const leaseLingers = 200 * time.Millisecond

// confirmQuorum reports whether the cluster works, although most members have not answered.
func confirmQuorum(ctx context.Context, inv *subcmd.Invocation, cl *cluster) bool {
	claims := func(n *node) bool { return n.Answers && health.Responsive(n.Says) >= n.Says.Quorum }
	if !slices.ContainsFunc(cl.nodes, claims) || !wait.Sleep(ctx, leaseLingers) {
		return false
	}
	ctx, cancel := inv.WithQuorumLimit(ctx, inv.Timeouts.Node, client.ErrNoQuorum)
	defer cancel()
	_, err := inv.Client.Rev(ctx)
	return err == nil
}
