package snapshot

import (
	"context"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A node without a tree may offer a state of its old cluster, from which another node continues: see
// package recovery. The state is sent like any snapshot, but without log entries and without real
// members.

// FetchOffered asks the node at addr for the state that it offers, and builds a store from it. A node
// with a tree offers that tree. base is as for Fetch.
func FetchOffered(
	ctx context.Context,
	addr string,
	me *handshake.Identity,
	base *store.Store,
	build Builder,
) (st *store.Store, err error) {
	mine := me.Hello()
	mine.Snapshot, mine.Offered, mine.Base = true, true, baseOf(base)
	err = fetchFrom(ctx, addr, me, mine, func(in *fetch, _ *proto.Hello) (err error) {
		st, err = in.receive(0, false, build)
		return err
	})
	return st, err
}

// SendOffered sends the newest state of st to a node that has asked for it, until that node closes the
// connection. base comes from that node's hello.
func SendOffered(conn *proto.Conn, st *store.Store, base *proto.Base, copies *Copies) error {
	// A placeholder, since a snapshot must name at least one member.
	configs := []consensus.Membership{{From: 1, Members: []string{handshake.NoLink}}}
	nothing := func(after int64) (*proto.Learned, error) {
		return &proto.Learned{Applied: after, Configs: encodeConfigs(configs)}, nil
	}
	m := Moment{View: st.View(), Configs: configs, Offered: true}
	m.StartFrom(st, base)
	return Send(conn, m, nothing, copies)
}
