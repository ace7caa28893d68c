package peer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
)

// This file lists the clients of the whole cluster. A node asks the others only when an
// administrator asks it, each on a new connection. Neither the loop nor a link takes part, so this
// works under overload and without a majority.

var errNoLoad = errors.New("the node reports no client counts: it is waiting for its cluster")

// Clients returns the busiest clients of all nodes that answer.
func (n *node) Clients(request context.Context) *proto.Load {
	ctx, cancel := context.WithCancel(n.life.ctx) // The node's context selects the network to dial on.
	defer cancel()
	defer context.AfterFunc(request, cancel)()

	list, reports := new(proto.Load), map[string]load.Report{n.me.Addr: n.ownLoad()}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, addr := range n.otherNodeAddrs() {
		asking.Go(func() {
			report, err := n.askLoad(ctx, addr)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				why := strings.TrimPrefix(err.Error(), addr+": ")
				list.Missing = append(list.Missing, proto.MissingNode{Addr: addr, Error: why})
			} else {
				reports[addr] = report
			}
		})
	}
	asking.Wait()

	slices.SortFunc(list.Missing, func(a, b proto.MissingNode) int { return strings.Compare(a.Addr, b.Addr) })
	list.Clients = load.Merge(n.st.View(), reports)
	if list.Missing == nil {
		list.Secrets = load.MergeSecrets(reports)
	}
	return list
}

// otherNodeAddrs returns the addresses of up to maxRemotes other registered nodes, each once.
func (n *node) otherNodeAddrs() (addrs []string) {
	v := n.st.View()
	for id := range registry.Nodes(v) {
		addr := registry.Addr(v, id)
		isNew := addr != "" && addr != ctl.UnknownAddr && addr != n.me.Addr && !slices.Contains(addrs, addr)
		if isNew && len(addrs) < maxRemotes {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// ownLoad returns the load at all ports of this node.
func (n *node) ownLoad() (r load.Report) {
	if n.cfg.EtcdLoad != nil {
		r = n.cfg.EtcdLoad()
	}
	r.Rows = load.Trim(slices.Concat(r.Rows, n.counts.TCP.Rows(load.TCP, r.Relays...), n.counts.HTTP.Rows(load.HTTP),
		n.counts.Waiting.Rows()))
	r.Secrets = n.users.SecretUses()
	return r
}

// askLoad returns the report of the node at addr.
func (n *node) askLoad(ctx context.Context, addr string) (r load.Report, err error) {
	ctx, cancel := handshake.WithTimeout(ctx)
	defer cancel()
	hello := n.me.Hello()
	hello.Want, hello.Clients = handshake.NoLink, true
	conn, _, err := handshake.Dial(ctx, addr, n.me, hello)
	if err != nil {
		return r, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	var answer proto.Response
	err = handshake.ReadMessage(conn, &answer)
	switch {
	case err == nil:
		err = json.Unmarshal(answer.Value, &r)
	case ctx.Err() != nil:
		err = handshake.ErrNoAnswer
	case errors.Is(err, io.EOF):
		err = errNoLoad
	}
	return r, err
}

// sendLoad answers askLoad.
func (n *node) sendLoad(conn *proto.Conn, req *proto.Request) {
	ctx, cancel := context.WithTimeout(n.life.ctx, handshake.Timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	report, err := json.Marshal(n.ownLoad())
	if err == nil {
		err = handshake.Respond(conn, req, &proto.Response{Value: report})
	}
	if err != nil {
		n.cfg.Log.Debug("cannot report the load", "to", conn.RemoteAddr(), "err", err)
	}
}
