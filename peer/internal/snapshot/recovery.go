package snapshot

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A node without a tree may offer a state of its old cluster, from which another node continues:
// see package recovery. It sends that as any snapshot, but no entries follow the files, and it has
// no members.

// FetchOffered asks the node at addr for the state that it offers, and passes it to build. A node
// with a tree offers that.
func FetchOffered(ctx context.Context, addr string, me *handshake.Identity, build func(*Tree) error) error {
	mine := me.Hello()
	mine.Snapshot, mine.Offered = true, true
	return fetchFrom(ctx, addr, me, mine, func(in *fetch, _ *proto.Hello) error {
		in.onComplete = func() { in.conn.Close() }
		if err := in.receiveHead(0); err != nil {
			return err
		}
		if err := in.tree.Collect(); err != nil {
			return err
		}
		return build(&in.tree)
	})
}

// SendOffered sends a state to a node that has asked for it, until that node closes the connection.
func SendOffered(conn *proto.Conn, v store.View, copies *Copies) error {
	configs := []consensus.Membership{{From: 1, Members: []string{handshake.NoLink}}} // a snapshot has to name some
	nothing := func(after int64) (*proto.Learned, error) {
		return &proto.Learned{Applied: after, Configs: encodeConfigs(configs)}, nil
	}
	return Send(conn, handshake.VersionRecovery, Moment{View: v, Configs: configs}, nothing, copies)
}

// After a power cut, all nodes have the same tree in their journals, and one of them continues the
// cluster from it. The other members then need only the files below /ctl: a recovered cluster takes
// no writes from clients before it serves them, so all other files are those of the state from
// which it continues.

// SharesFiles reports whether the files outside of /ctl in v are those of has: the state of an
// older cluster that a node sends in its hello, or nil.
func SharesFiles(v store.View, has *proto.TreeState) bool {
	return !recovery.IsServing(v) && lineage.Of(v).StartsFrom(has.GetCluster(), has.GetRev())
}

// StateToShare returns the state to send as Hello.has for a tree, or nil if the cluster that
// continues it may differ from it outside of /ctl.
func StateToShare(v store.View) *proto.TreeState {
	s := recovery.StateOf(v)
	if s.Rev != v.Rev() { // v is of a recovered cluster without its founding record, and counts as the state before
		return nil
	}
	return handshake.EncodeState(s)
}

// ErrNotShared reports that the files outside of /ctl differ between a node and the sender.
var ErrNotShared = errors.New("the files of the tree from before differ from the sender's")

// IsShared reports whether the tree has only the files below /ctl.
func (t *Tree) IsShared() bool { return t.shared != nil }

// BuildShared builds a store from a tree with only the files below /ctl, and the other files and
// the history of old. Error: ErrNotShared.
func (t *Tree) BuildShared(cfg store.Config, old *store.Store) (*store.Store, error) {
	if err := t.Collect(); err != nil { // ctlFiles refers to the files
		return nil, err
	}
	var ctlFiles []store.File
	for f := range t.Files() {
		if !ctl.Contains(f.Path) {
			return nil, fmt.Errorf("%w: %.100q is not below %s", ErrMalformed, f.Path, ctl.Dir)
		}
		ctlFiles = append(ctlFiles, f)
	}

	r, err := old.Replay(cfg)
	if err != nil {
		return nil, err
	}
	if err := r.Succeed(old.View().Rev(), t.Rev, ctlFiles); err != nil {
		return nil, err
	}
	st, err := r.Store(t.Applied, t.Rev)
	if err != nil {
		return nil, err
	}
	if files, bytes := st.View().Totals(); int64(files) != t.shared.Files || bytes != t.shared.Bytes {
		return nil, fmt.Errorf("%w: %d files of %d bytes instead of %d of %d",
			ErrNotShared, files, bytes, t.shared.Files, t.shared.Bytes)
	}
	return st, nil
}

// CtlFiles matches the files below /ctl.
var CtlFiles = store.MustCompileGlob(ctl.Dir + "/**")
