package handshake

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer/internal/clock"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/wire"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/store"
)

// NewID returns a random id of 80 bits, in 16 characters. A node gets a new one at every start,
// because a process that lost its memory must not be mistaken for its predecessor. A cluster gets
// one when it begins.
func NewID() string { return rand.Text()[:wire.IDLen] }

// ValidID reports whether NewID can return id.
func ValidID(id string) bool {
	return len(id) == wire.IDLen && strings.Trim(id, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// Identity is the information that a node gives to other nodes.
type Identity struct {
	ID      string
	Cluster string
	Drill   bool // the cluster is a rehearsal of a restore: see nameInHello
	Alpha   int64
	Addr    string
	Release string // the program's version
	Secrets *access.Secrets
	Keys    *secure.Keys // nil: no TLS
	Clock   *clock.Clock // nil: the node does not report its clock
	Times   *Times       // durations of outgoing handshakes

	// Used while the node looks for its cluster: see package bootstrap.
	Stage   proto.Stage
	Seeds   []string
	Members int

	// Used if the cluster can be recovered: see package recovery.
	Journal string // the id of this node's journal; "": none
	// Offer returns what this node can contribute to a recovery, for a node that looks for its cluster.
	// The field may be nil.
	Offer func(asker *proto.Hello) *proto.Offer
	// Offers describes the saved state that this node offers for a recovery while it has no live tree. It
	// is nil if there is none.
	Offers *proto.TreeState
	Tree   func() store.View // the tree of this node; nil: it has none yet

	// Superseded says that the state in Offers is superseded. Ask then sends an empty offer, so that the
	// nodes which still serve that cluster ask for the full offer.
	Superseded bool
}

// ReadsTakeSecret reports whether this node has a secret for reads.
func (me *Identity) ReadsTakeSecret() bool { return me.Secrets.Everybody() == access.Nothing }

// drillPrefix is prepended to the cluster's name in a drill, which is a rehearsal of a restore.
const drillPrefix = "drill of "

// IsDrillRefusal reports whether err is a refusal between two nodes of which one runs a restore drill.
// It matches the error's text, since the refusal carries nothing else.
func IsDrillRefusal(err error) bool {
	return errors.Is(err, ErrRefused) && strings.Contains(err.Error(), `"`+drillPrefix)
}

// nameInHello returns the cluster name that nodes compare in a handshake. In a restore drill the name
// contains a space, which no real name does. So real nodes refuse a drill's node before
// they learn anything about it.
func (me *Identity) nameInHello() string {
	if me.Drill {
		return drillPrefix + me.Cluster
	}
	return me.Cluster
}

// Hello returns the hello of this node.
func (me *Identity) Hello() *proto.Hello {
	h := &proto.Hello{Cluster: me.nameInHello(), Alpha: me.Alpha, Id: me.ID, Addr: me.Addr,
		Stage: me.Stage, Seeds: me.Seeds, Members: uint32(me.Members), ReadsTakeSecret: me.ReadsTakeSecret(),
		Journal: me.Journal, Offers: me.Offers, Tree: me.recoverableCluster()}
	me.writeVersions(h)
	own := me.Clock.Answer()
	h.Clock, h.Time = own.Wall, own.Time
	return h
}

// recoverableCluster returns the id of this node's cluster if recovery is on there, or "".
func (me *Identity) recoverableCluster() string {
	if me.Tree == nil {
		return ""
	}
	v := me.Tree()
	if !recovery.IsOn(v) {
		return ""
	}
	return recovery.ClusterOf(v)
}

// completeAnswer adds the fields that only authenticated nodes may see to the hello mine: whether the
// secret is changing and, if asker wants no link, this node's offer for a recovery. Offer is not called
// for a node that is too old, since it would count that node's journal as available.
func (me *Identity) completeAnswer(mine, asker *proto.Hello) {
	mine.SecretChanges = me.Secrets.IsChanging()
	if me.Offer != nil && asker.Want == NoLink && checkRelease(asker) == nil {
		mine.Offer = me.Offer(asker)
	}
}

// checkHello returns an error if the node that sent h cannot be a peer. The release is checked last,
// because a node that is too old holds up a recovery, which a node of an unrelated cluster must not do.
func (me *Identity) checkHello(h *proto.Hello) error {
	if err := me.checkVersion(h); err != nil {
		return err
	}
	other := fmt.Sprintf("%.100q", h.Addr)
	switch {
	case h.Cluster != me.nameInHello():
		return fmt.Errorf("the cluster names differ (-cluster-name): %s has %.40q, and %q has %q",
			other, h.Cluster, me.Addr, me.nameInHello())
	case h.Alpha != me.Alpha:
		return fmt.Errorf("the sizes of the consensus window differ: %s has alpha %d, %q has %d", other, h.Alpha, me.Addr, me.Alpha)
	case !ValidID(h.Id):
		return fmt.Errorf("%s sent the invalid node id %.40q", other, h.Id)
	case h.Id == me.ID:
		return fmt.Errorf("%s is %w", other, ErrItself)
	}
	return checkRelease(h)
}

// checkTree returns an error if the node that sent h has a tree of another cluster, and recovery is on
// in both trees. Two nodes may each have founded a recovered cluster from the same state, with the same
// members. On a link, consensus would mix their messages.
func (me *Identity) checkTree(h *proto.Hello) error {
	if h.Tree == "" {
		return nil
	}
	if id := me.recoverableCluster(); id != "" && id != h.Tree {
		return fmt.Errorf("%.100q belongs to %w, %.40q, while %q belongs to %q", h.Addr, ErrOtherCluster, h.Tree, me.Addr, id)
	}
	return nil
}

// ErrOtherCluster reports that two nodes are members of different clusters, of which one may
// continue the other.
var ErrOtherCluster = errors.New("another cluster")

// ErrItself reports that a node has connected to itself.
var ErrItself = errors.New("this node itself")

// ErrSecrets reports that two nodes have no common secret, whichever of them has noticed it.
var ErrSecrets = errors.New(proto.DetailSecretsDiffer)

// acceptsUnproven reports whether this node accepts peers that do not prove that they know a secret.
func (me *Identity) acceptsUnproven() bool { return me.Secrets.Everybody() == access.Write }

// EncodeState converts a recovery.State to its wire form.
func EncodeState(s recovery.State) *proto.TreeState {
	t := &proto.TreeState{
		Root:    s.Root,
		Cluster: s.Cluster,
		First:   s.First,
		Rev:     s.Rev,
		Sets:    recovery.Lines(s.Groups),
		Fast:    s.Fast,
		MayLack: s.MayLack,
		Durable: s.Durable,
		Line:    ctl.FormatLine(s.Line),
		Digest:  s.Digest,
		Claimed: s.Claimed,
		Written: s.Written,
		Files:   s.Files,
	}
	if len(s.Saved) > 0 {
		for _, journal := range recovery.Union(s.Groups) {
			t.Saved = append(t.Saved, s.Saved[journal])
		}
	}
	return t
}

// DecodeState is the inverse of EncodeState. It returns the zero State for nil.
func DecodeState(t *proto.TreeState) recovery.State {
	if t == nil {
		return recovery.State{}
	}
	s := recovery.State{
		Root:    t.Root,
		Cluster: t.Cluster,
		First:   t.First,
		Rev:     t.Rev,
		Groups:  recovery.ParseGroups(t.Sets),
		Fast:    t.Fast,
		MayLack: t.MayLack,
		Durable: t.Durable,
		Line:    ctl.ParseLine(t.Line),
		Digest:  t.Digest,
		Claimed: t.Claimed,
		Written: t.Written,
		Files:   t.Files,
	}

	for i, journal := range recovery.Union(s.Groups) {
		if i < len(t.Saved) && t.Saved[i] > 0 {
			if s.Saved == nil {
				s.Saved = make(map[string]int64)
			}
			s.Saved[journal] = t.Saved[i]
		}
	}
	return s
}
