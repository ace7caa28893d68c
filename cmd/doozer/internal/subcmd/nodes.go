package subcmd

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/history"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
)

// DialNode dials one node of the cluster, with the secret and the certificates in the address
// of -a.
func (inv *Invocation) DialNode(ctx context.Context, addr string) (*client.Client, error) {
	cfg := inv.ClientConfig(false)
	cfg.Pinned = true
	if given, err := cfg.ParseURI(inv.Addr); err == nil {
		cfg.Secret = cmp.Or(given.Secret, cfg.Secret)
		cfg.TLS = *cmp.Or(given.TLS, &cfg.TLS)
	}
	return DialCluster(ctx, cfg, addr)
}

// WithProbeLimit returns a context for dialing and querying one node. Each step may take Timeouts.Node.
// A DNS lookup can take much longer, so the probe also ends after three quarters of the rest of -t, or
// Timeouts.Node if that is longer. That leaves time for the verb's result.
func (inv *Invocation) WithProbeLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := inv.Timeouts.Node
	ctx, cancel := wait.WithStepLimit(ctx, limit, context.DeadlineExceeded)
	end, ok := ctx.Deadline()
	if !ok {
		return ctx, cancel
	}
	ctx, stop := context.WithTimeout(ctx, max(limit, time.Until(end)*3/4))
	return ctx, func() { stop(); cancel() }
}

// GivenAddrs returns the addresses of -a and that of the connected node, each once.
func (inv *Invocation) GivenAddrs() []string {
	addrs := []string{inv.Client.Addr()}
	if given, err := inv.ClientConfig(false).ParseURI(inv.Addr); err == nil {
		addrs = append(addrs, given.Addrs...)
	}
	slices.Sort(addrs)
	return slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return addr == "" })
}

// OpenHistory returns a reader for the past of all nodes, or with -local of the connected one. The
// caller closes it.
func (inv *Invocation) OpenHistory() *history.Nodes {
	if inv.Local {
		return &history.Nodes{Client: inv.Client, Options: []client.ReadOption{client.Local()}}
	}
	return &history.Nodes{Client: inv.Client, Dial: inv.dialAllNodes}
}

// dialAllNodes connects to the nodes that serve this cluster with quorum.
func (inv *Invocation) dialAllNodes(ctx context.Context, found chan<- *client.Client) {
	id, _, err := inv.Client.Get(ctx, ctl.ID)
	if err != nil {
		return
	}
	addrs := inv.GivenAddrs()
	for f, err := range inv.Client.Walk(ctx, ctl.NodeFile("*", ctl.Addr), client.Local()) {
		addr := strings.TrimSpace(string(f.Value))
		if err == nil && addr != "" && addr != ctl.UnknownAddr && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}

	var dialing sync.WaitGroup
	for _, addr := range addrs {
		dialing.Go(func() {
			probing, stop := inv.WithProbeLimit(ctx)
			defer stop()
			c, err := inv.DialNode(probing, addr)
			if err != nil {
				return
			}
			ctx, cancel := inv.WithQuorumLimit(ctx, inv.Timeouts.Node, client.ErrNoQuorum)
			defer cancel()
			if its, _, err := c.Get(ctx, ctl.ID); err != nil || !slices.Equal(its, id) {
				c.Close()
				return
			}
			found <- c
		})
	}
	dialing.Wait()
}
