package handshake

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/clock"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/wire"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/access"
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
	Offers       *proto.TreeState
	OffersFormat int               // the mutation format of the state in Offers
	Tree         func() store.View // the tree of this node; nil: it has none yet

	// Superseded says that the state in Offers is superseded. Ask then sends an empty offer, so that the
	// nodes which still serve that cluster ask for the full offer.
	Superseded bool
}

// ReadsTakeSecret reports whether a client without a secret can read nothing here.
func (me *Identity) ReadsTakeSecret() bool { return me.Secrets.Everybody() == access.Nothing }

// drillPrefix is prepended to the cluster's name in a drill, which is a rehearsal of a restore.
const drillPrefix = "drill of "

// IsDrillRefusal reports whether err is a refusal between two nodes of which one runs a restore drill.
// It matches the error's text, since the refusal carries nothing else.
func IsDrillRefusal(err error) bool {
	return errors.Is(err, ErrRefused) && strings.Contains(err.Error(), `"`+drillPrefix)
}

// nameInHello returns the cluster name that nodes compare in a handshake. In a restore drill the name
// contains a space, which no real name does. So real nodes of all releases refuse a drill's node before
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
	me.versions().writeTo(h)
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
// secret is changing and, if asker wants no link, this node's offer for a recovery.
func (me *Identity) completeAnswer(mine, asker *proto.Hello) {
	mine.SecretChanges = me.Secrets.IsChanging()
	if me.Offer != nil && asker.Want == NoLink && Version(asker) >= VersionRecovery {
		mine.Offer = me.Offer(asker)
	}
}

// checkHello returns an error if the node that sent h cannot be a peer.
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
	return nil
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

// versions is the range of versions of the peer protocol that a release supports. Two nodes use the
// highest version that both support.
type versions struct {
	oldest, newest uint32
	// via is the release to which nodes have to be upgraded first if they speak only versions below
	// oldest; "": none.
	via string
}

// The versions that this release speaks. The comment of the package says how to raise them.
const (
	oldestVersion = 3
	NewestVersion = VersionRest
)

// versions returns the versions that this node accepts. While recovery is on, all nodes have to
// know its rules. They also have to know the format of mutations that the tree has, or is about to
// have.
func (me *Identity) versions() versions {
	format := me.OffersFormat
	if me.Tree != nil {
		format = NeededFormat(me.Tree())
	}

	switch {
	case format > 0:
		return versions{firstKnowing[min(format, len(firstKnowing)-1)], NewestVersion, me.Release}
	case len(me.Offers.GetSets()) > 0 || me.recoverableCluster() != "":
		return versions{VersionRecovery, NewestVersion, me.Release}
	}
	return versions{oldest: oldestVersion, newest: NewestVersion}
}

// NeededFormat returns the format of mutations that a node has to know for a tree.
func NeededFormat(v store.View) int {
	text, _ := v.Get(ctl.Format)
	_, next := ctl.FormatNumbers(string(text))
	return next
}

// AcceptsVersion reports whether this node may have a link of that version.
func (me *Identity) AcceptsVersion(version uint32) bool { return version >= me.versions().oldest }

// VersionDeltas is the first version in which a snapshot comes with the entries that are learned
// while it is sent.
const VersionDeltas = 4

// VersionFirstCommit is the first version in which a snapshot names the revision at which its cluster
// begins. An older node expects a cluster whose first revision is above alpha (the size of the consensus
// window) to have agreed on a change already.
const VersionFirstCommit = 5

// VersionRecovery is the first version whose nodes keep the rules of package recovery.
const VersionRecovery = 6

// VersionFormat is the first version whose nodes know mutations of format 1: see store.Format.
const VersionFormat = 7

// VersionAwaits is the first version whose nodes announce that their clients wait for reports of what
// the journals have saved: see proto.Frame. These nodes can also learn a chosen value from their own
// vote: see consensus.Machine.LearnsByVote.
const VersionAwaits = 8

// VersionGroups is the first version whose nodes know mutations of format 2, and groups of users.
const VersionGroups = 9

// VersionRenewals is the first version whose nodes know mutations of format 3, which keeps session
// renewals out of the history and the journals.
const VersionRenewals = 10

// VersionIDs is the first version whose nodes know mutations of format 4, which can carry a
// store.WriteID.
const VersionIDs = 11

// VersionRest is the first version whose nodes also ask for reports of what the journals have saved when
// a client has seen the revision of a pulse: see durable.Tracker.NoteSeen.
const VersionRest = 12

// firstKnowing has, for each format of mutations, the first version whose nodes know it.
var firstKnowing = []uint32{oldestVersion, VersionFormat, VersionGroups, VersionRenewals, VersionIDs}

// KnownFormat returns the highest format of mutations that the nodes with a version of the peer
// protocol know.
func KnownFormat(version uint32) (format int) {
	for format+1 < len(firstKnowing) && firstKnowing[format+1] <= version {
		format++
	}
	return format
}

// writeTo sets the versions in a hello. Releases that know only one version compare it with the
// oldest.
func (v versions) writeTo(h *proto.Hello) { h.Version, h.Newest, h.Via = v.oldest, v.newest, v.via }

// versionsOf returns the versions of the node that sent h.
func versionsOf(h *proto.Hello) versions {
	return versions{oldest: h.Version, newest: max(h.Version, h.Newest), via: h.Via}
}

// common returns the highest version that both speak; ok is false if there is none.
func (v versions) common(other versions) (version uint32, ok bool) {
	version = min(v.newest, other.newest)
	return version, version >= v.oldest && version >= other.oldest
}

// Version returns the version that this node and the one that sent h use, once each has accepted
// the other's hello.
func Version(h *proto.Hello) uint32 { return min(NewestVersion, versionsOf(h).newest) }

// String returns text such as "version 3".
func (v versions) String() string {
	if v.oldest == v.newest {
		return fmt.Sprint("version ", v.newest)
	}
	return fmt.Sprintf("versions %d to %d", v.oldest, v.newest)
}

// checkVersion returns an error if this node has no version in common with the node that sent h.
func (me *Identity) checkVersion(h *proto.Hello) error {
	mine, theirs := me.versions(), versionsOf(h)
	if _, ok := mine.common(theirs); ok {
		return nil
	}
	return noCommonVersion(fmt.Sprintf("%.100q", h.Addr), theirs, fmt.Sprintf("%q", me.Addr), mine)
}

// noCommonVersion returns an error that says how to upgrade the older one of two nodes.
func noCommonVersion(other string, theirs versions, self string, mine versions) error {
	older, via := other, mine.via
	if theirs.oldest > mine.newest {
		older, via = self, theirs.via
	}
	way := "no release speaks to both"
	if via != "" {
		way = fmt.Sprintf("upgrade %s to release %.40q first", older, via)
	}
	return fmt.Errorf("%s speaks %v of the peer protocol, %s %v: %s", other, theirs, self, mine, way)
}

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
