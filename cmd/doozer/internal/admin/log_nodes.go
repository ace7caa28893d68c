package admin

import (
	"context"
	"slices"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// logNodes reads the pages of "doozer log". A node that has joined lately or was down lacks changes
// that others have.
type logNodes struct {
	inv    *subcmd.Invocation
	others []*client.Client
	dialed bool
}

// isExhausted reports whether a page says that its node has none of the filter's revisions.
func isExhausted(page *proto.LogPage, f proto.LogFilter) bool { return f.To > 0 && page.First > f.To }

// readPage returns the page of the connected node, unless that lacks changes and another has them.
func (l *logNodes) readPage(ctx context.Context, path string, f proto.LogFilter) (*proto.LogPage, error) {
	best, err := l.inv.Client.Log(ctx, path, f, l.inv.ReadOptions()...)
	if err != nil || l.inv.Local || best.Missing == nil && !isExhausted(best, f) {
		return best, err
	}
	l.dialOthers(ctx)
	for _, c := range l.others {
		page, err := c.Log(ctx, path, f)
		switch {
		case err != nil: // best says what is missing
		case page.Missing == nil && !isExhausted(page, f):
			return page, nil
		case isExhausted(best, f) && page.First < best.First && (page.First > 0 || len(page.Changes) > 0):
			best = page
		}
	}
	return best, ctx.Err()
}

// dialOthers connects once to the other nodes that serve this cluster with quorum.
func (l *logNodes) dialOthers(ctx context.Context) {
	if l.dialed {
		return
	}
	l.dialed = true
	var cl cluster
	id, _, err := l.inv.Client.Get(ctx, ctl.ID)
	if err != nil || cl.readNodes(ctx, l.inv.Client, client.Local()) != nil {
		return
	}
	addrs := givenAddrs(l.inv)
	for _, n := range cl.nodes {
		if n.Addr != "" && n.Addr != ctl.UnknownAddr && !slices.Contains(addrs, n.Addr) {
			addrs = append(addrs, n.Addr)
		}
	}
	addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == l.inv.Client.Addr() })

	found := make([]*client.Client, len(addrs))
	var dialing sync.WaitGroup
	for i, addr := range addrs {
		dialing.Go(func() {
			probing, stop := withProbeLimit(ctx, l.inv)
			defer stop()
			c, err := dialNode(probing, l.inv, addr)
			if err != nil {
				return
			}
			ctx, cancel := l.inv.WithQuorumLimit(ctx, l.inv.Timeouts.Node, client.ErrNoQuorum)
			defer cancel()
			if its, _, err := c.Get(ctx, ctl.ID); err != nil || !slices.Equal(its, id) {
				c.Close()
				return
			}
			found[i] = c
		})
	}
	dialing.Wait()
	l.others = slices.DeleteFunc(found, func(c *client.Client) bool { return c == nil })
}

func (l *logNodes) close() {
	for _, c := range l.others {
		c.Close()
	}
}
