// Package bootstrap returns the tree with which a node begins. FindTree decides where it comes from.
// Each source has a file of its own:
//
//   - another node of the cluster (attach.go)
//   - the journal or the memory of this node, with the later changes from another node, if that confirms
//     them as an earlier state of its tree (own_tree.go; dispute.go if it does not)
//   - a node of the cluster for which this process has given up its tree (rejoin.go)
//   - the seeds, which have a tree already, or found a cluster together (seek.go, by the rules in
//     founding.go and permit.go)
//   - the journals and the memory of a cluster whose nodes have lost their trees: recovering.go decides,
//     offer.go has what this node can contribute, and recovered_tree.go makes the first tree of the
//     cluster that continues
//   - the files of a lost cluster (restore.go)
//   - nothing: the tree of a new cluster is empty (new_cluster.go)
//
// A node takes no tree that lacks its durable data (decision.go), unless an operator says so
// (operator.go), and none that is superseded (superseded.go). It begins no cluster next to nodes of a
// release that is too old (old_nodes.go), and joins none whose format is too low (format.go). While it
// waits, it says why (wait_reason.go).
//
// Members announce themselves at seed addresses where no member is, so that a node that begins there
// finds them (announce.go).
//
// A seed is an address from -peers. In a round, a node asks all nodes that it knows for their state. A
// node's offer is the data from its journal or memory that it can contribute to a recovery. A
// cluster's line lists the clusters from which it descends. Package recovery defines further terms.
package bootstrap

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Config says where a node may get its tree from. The fields are as in peer.Config.
type Config struct {
	Addr, Advertise string
	Attach          []string
	AttachTimeout   time.Duration
	Locate          func(ctx context.Context, id, addr string) ([]string, error)
	Members         int
	Restore         *Restore
	Recover         string         // the directory of this node's journal; "": none
	Claim           *journal.Claim // the lock on the journal, held as long as this process runs nodes
	Memory          *store.Store   // the tree of this process from before it gave up its cluster; nil: none
	// Rejoin is the state of the cluster for which this node has given up its tree, or nil. It is set
	// only for a node that cannot take part in a recovery: see MeetsOthers.
	Rejoin     *recovery.State
	Once       bool // founding an empty cluster requires the file PermitName: see permit.go
	FastWrites bool // a new cluster begins in the fast mode
	// ReadersEnd is how long a member may still answer reads under its read lease after a majority of the
	// others has stopped.
	ReadersEnd time.Duration
	Command    string
	OpenReads  bool
	Log        *slog.Logger
	Waiting    func(proto.Wait)
	WhyWaiting func() string
	Limits     store.Config // the limits of the store
	Wall       origin.Clock // this machine's clock, which determines a cluster's first revision

	Decision *proto.Decision // the operator's command that made this process leave its cluster, or nil
	Earlier  Findings        // what the previous node in this process has learned

	beginRefusing func() // set by refuseClientsOnWait, and called by reportWait; may be nil
}

// Findings is what a process has learned about its own data while it looked for a tree. A process that
// gives up its tree starts over as a new node. The findings are passed on to that node, because the
// writer of the journal may not have heard them.
type Findings struct {
	// SupersededBy is the ancestry of the cluster that has superseded this process's cluster, if any.
	SupersededBy lineage.Line

	// WrongUpTo is not 0 if the node's own tree has turned out to differ from the cluster's. A
	// journal that ends at this revision or before it must not be continued.
	WrongUpTo int64

	// Unconfirmed says that the node has given up a differing tree although no majority had outvoted it,
	// and has not recorded this in the cluster yet.
	Unconfirmed bool

	// Discards is not 0 if the node gives up the tree in its journal. It is the revision at which
	// the cluster of that tree began.
	Discards int64

	// GivenUp is the highest revision of the trees that the process has given up. See ctl.Above.
	GivenUp int64

	// Founded says that the process has tried to found a recovered cluster, and has not served since.
	Founded bool
}

// Result is what FindTree returns: the node's first tree, and what was learned while looking for it.
type Result struct {
	Tree   *snapshot.State
	Attach []string // Config.Attach, or the addresses that Config.Locate has returned
	Findings
}

// FindTree returns the tree with which the node me begins. This is the only place that decides
// where it comes from:
//
//	Rejoin        from a node at Attach that is of this cluster, or of one that continues it
//	UsesSeeds     from a seed that has a tree; if none has one, the seeds recover or found a cluster together
//	Attach        from another node of the cluster
//	Locate        as for Attach, if it returns addresses; otherwise as below
//	Recover       from the journal next to this node; if that is empty, as below
//	Restore       from files, for a new cluster of this node. It is an error if the journal has data
//	none of them  a new cluster of this node, with an empty tree
//
// If AnswersWhileWaiting, l is a *proto.HandoffListener, at which this node answers. If MeetsOthers,
// FindTree completes me with the address at which the node can be dialed, and the id of its journal.
func FindTree(ctx context.Context, cfg Config, me *handshake.Identity, l net.Listener) (r Result, err error) {
	handoff, _ := l.(*proto.HandoffListener)
	if handoff != nil && !cfg.MeetsOthers() {
		defer cfg.refuseClientsOnWait(ctx, me, handoff)()
	}

	r = Result{Attach: cfg.Attach, Findings: cfg.Earlier}
	if cfg.Rejoin != nil {
		r.Tree, err = rejoinCluster(ctx, &cfg, me)
		return r, err
	}
	if handoff != nil && cfg.MeetsOthers() {
		return findCluster(ctx, &cfg, me, handoff)
	}
	if len(cfg.Attach) == 0 && cfg.Locate != nil {
		if cfg.Attach, err = cfg.Locate(ctx, me.ID, me.Addr); err == nil {
			err = cfg.CheckRestore(me.Alpha) // only a new cluster can be restored
		}
		if err != nil {
			return r, err
		}
		r.Attach = cfg.Attach
	}

	self := founder{id: me.ID, addr: me.Addr}
	switch {
	case len(cfg.Attach) > 0:
		r.Tree, err = attachToCluster(ctx, &cfg, me)
	case cfg.Recover != "":
		return findCluster(ctx, &cfg, me, nil)
	case cfg.Restore != nil:
		r.Tree, err = cfg.restoreCluster(ctx, me, self)
	default:
		r.Tree, err = cfg.foundCluster(me, cfg.clockRev(), self)
	}
	return r, err
}

// reportWait tells the program what the node waits for.
func (cfg *Config) reportWait(why proto.Wait) {
	if cfg.Waiting != nil {
		cfg.Waiting(why)
	}
	if cfg.beginRefusing != nil {
		cfg.beginRefusing()
	}
}

// AnswersWhileWaiting reports whether the node answers at its address before it has a tree.
func (cfg *Config) AnswersWhileWaiting() bool {
	return cfg.MeetsOthers() || cfg.WhyWaiting != nil && len(cfg.Attach) > 0
}

// UsesSeeds reports whether the node finds or founds its cluster by the addresses in Attach, the
// seeds.
func (cfg *Config) UsesSeeds() bool { return cfg.Members > 0 && len(cfg.Attach) > 0 }

// MeetsOthers reports whether the node can found or recover a cluster together with others. A node
// that began alone with a journal has no seeds, but its cluster may have grown.
func (cfg *Config) MeetsOthers() bool { return cfg.UsesSeeds() || cfg.Recover != "" }

// seeds returns the seeds in an order that is the same at all nodes.
func (cfg *Config) seeds() []string {
	return slices.Compact(slices.Sorted(slices.Values(cfg.Attach)))
}

// ErrNotDialable reports that an address is valid, but other nodes cannot dial it.
var ErrNotDialable = errors.New("not an address that other nodes can dial: give a host, or set -advertise")
