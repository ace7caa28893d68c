package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/peer/internal/bootstrap"
	"github.com/ha/doozer/peer/internal/ctlvalue"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/store"
)

// The defaults of Config.
const (
	DefaultCluster       = "local"
	DefaultTimeout       = 60 * time.Second
	DefaultPulse         = time.Second // an idle node pulses too, because clients of 2011 watch that
	DefaultAttachTimeout = 10 * time.Second
)

// Config configures a node. A field that is zero has its default. Addr and Log are required.
type Config struct {
	// Addr is where the node listens for clients and peers, "host:port". Other nodes must be able
	// to dial the host, unless Advertise is set or Attach contains the node's own address. Port 0
	// is a free port.
	Addr string

	// Advertise is where other nodes dial this one, "host:port", if that is not Addr. Port 0 is the
	// one of Addr.
	Advertise string

	// Attach are addresses, "host:port", of nodes of the cluster to join. One that answers is
	// enough. If there are none, the node starts a new cluster.
	Attach []string

	// Locate, if not nil, returns the addresses to attach to if Attach is empty. It gets the node's
	// id and the address at which other nodes can dial it. If it returns no address and no error,
	// the node starts a new cluster. It has to return when its context ends.
	Locate func(ctx context.Context, id, addr string) ([]string, error)

	// Members is how many slots for members a new cluster has, up to 16; 0: one. If both Members
	// and Attach are set, Attach has the addresses of all nodes that may found the cluster, in the
	// same form at each node, and its own among them. The node then attaches to a cluster that it
	// finds there. Otherwise it founds one with the other nodes when all have answered, however
	// long that takes.
	Members int

	// Restore is the state with which a new cluster begins; nil: an empty tree.
	Restore *Restore

	// Recover is the directory of the journal that doozer-backup writes next to this node; "": none. If a
	// majority of the members loses its memory, for example in a power cut, the nodes continue the
	// cluster with the newest state in their journals and in the memory of the others. The node only
	// reads the directory, and starts once it has the id of a journal. With Attach, it needs Members as
	// well. Then Run continues if a majority of the other members has ended for good: it gives up the
	// node and starts another one, with a new id.
	Recover string

	// OwnJournal, if not nil, returns the state of the journal in Recover, for the node's status and its
	// failure detector. The node calls it several times a second.
	OwnJournal func() *proto.OwnJournal

	// Settings, if not nil, compares the node's files with its settings, for the node's status.
	Settings func() *proto.SettingsStatus

	// HTTPPort is the port of the HTTP API, for the node's status; 0: none.
	HTTPPort int

	// Etcd, if not nil, returns the state of the node's doozer-etcd, for the node's status.
	Etcd func() *proto.EtcdStatus

	// EtcdLoad, if not nil, returns the load that the clients of the node's doozer-etcd cause.
	EtcdLoad func() load.Report

	// EtcdWatches, if not nil, returns the watches at the node's doozer-etcd that a change at or below one of the
	// paths would reach. With an error, the list is incomplete.
	EtcdWatches func(ctx context.Context, paths []string) ([]*proto.Watcher, error)

	// OldFiles, if not nil, reads the journal in Recover. It serves reads at revisions that the node's
	// history no longer has.
	OldFiles past.Journal

	// Private, if not nil, accepts connections of the program that writes the journal in Recover, which
	// may do everything without a secret or TLS. Nobody else may reach it. The node serves them in
	// addition to those at Addr.
	Private net.Listener

	// FastWrites begins the cluster in the fast mode, if it gets journals: a majority of the
	// members has each acknowledged write in memory, and not yet on disk. The file
	// /ctl/recovery/durable changes the mode later. Without journals, all clusters are like this.
	FastWrites bool

	// BootstrapOnce lets the node take part in founding an empty cluster only while the directory Recover
	// has the file BootstrapPermit. So nodes whose disks are all missing wait for an operator. The node
	// deletes that file once it is in a cluster. A member that returns with another journal reports that
	// in the status, until an operator confirms it.
	BootstrapOnce bool

	// Drill is for rehearsing a disaster recovery. It makes the node, or a command, talk only to nodes
	// that have it too. So it can run on a copy of a member's disk, next to the real cluster. No forced
	// quorum of a drill supersedes a cluster.
	Drill bool

	// AttachTimeout is how long the node tries the addresses in Attach while none answers.
	AttachTimeout time.Duration

	// Cluster is the cluster's name, with the characters of a name in a path. Nodes of different
	// clusters refuse each other.
	Cluster string

	// Timeout is how long a member may be cut off before the others free its slot. With journals
	// they give the slot to a spare, or leave it as it is. It is at least ten times Fill.
	Timeout time.Duration

	// Fill is how long a member may be silent before writes continue without it, from 10 ms to
	// 10 s. A slow network lengthens that time.
	Fill time.Duration

	// Prefer says whether reads or writes stay fast if members are far apart. All nodes of a cluster
	// should have the same. By default that is PreferWrites, or PreferReads if Fill is above its default.
	Prefer Preference

	// Pulse is the time between two writes of the revision that this node has applied, at least 10
	// ms.
	Pulse time.Duration

	// Drain is how long a node that stops may take to hand over to other nodes; 0: it stops at
	// once.
	Drain time.Duration
	// ExtraDrain extends Drain while the node moves its clients to other nodes. Thousands of clients can
	// need longer than the other steps should ever wait.
	ExtraDrain time.Duration

	// Alpha is the size of the window of consensus, in log entries, and at least 64. It is the same at
	// all nodes of a cluster.
	Alpha int64

	// LogSeqns is how many applied seqns are kept for nodes that are behind. A node that lacks more
	// copies a snapshot. 0: see consensus.Config.
	LogSeqns int64

	// LogBytes limits the same log in bytes. 0: consensus.DefaultLogBytes.
	LogBytes int64

	// History limits the changes that are kept for reads at old revisions, in number and in bytes:
	// see store.Config.
	History      int
	HistoryBytes int64

	// MaxBytes limits the size of the tree, as in store.Config; 0: no limit. If there is no room
	// for a write, the node that takes it refuses it with a store.QuotaError. Each member announces
	// its limit, and the smallest one counts at all nodes.
	MaxBytes int64

	// MaxBytesFits lets a node raise MaxBytes at its start, so that the tree can still grow by an eighth.
	// It is not raised above the cluster's last limit, if that limit is known.
	MaxBytesFits bool

	// TreeRoom is the size of the largest tree that fits into the node's memory, or 0 if that is
	// unknown. It limits no write. The node announces it: see proto.MemoryShortage.OthersHaveMore.
	TreeRoom int64

	// MemoryShortage, if set, says for the status how much memory a tree of treeBytes needs. It returns
	// nil if the tree fits into the node's memory. Any goroutine may call it.
	MemoryShortage func(treeBytes int64) *proto.MemoryShortage

	// OnCrash, if set, reports a panic in applying a change, in place of Log. The panic continues when it
	// returns.
	OnCrash func(*Crash)

	// Limits bounds what the clients of all ports can use. There are never more clients than the open
	// files allow. Limits.Buffers also limits the bytes of the writes that wait.
	Limits api.LimitsConfig

	// Secrets decide what clients may do, and prove to other nodes that this one belongs to the
	// cluster. All nodes of a cluster have the same. nil: none.
	Secrets *access.Secrets

	// OpenReads lets this node join a cluster that requires a secret for reads, even if this node
	// requires none.
	OpenReads bool

	// Keys are for TLS with clients and other nodes. The keys of all nodes are signed by the same
	// authority. nil: no TLS.
	Keys *secure.Keys

	// ClientKeys requires a certificate from clients, too.
	ClientKeys bool

	// Command is how an operator calls doozerd with the settings of this node. Messages that name a
	// command begin with it. The default is "doozerd".
	Command string

	// Version is the version of the program, for /ctl/node/<id>/version.
	Version string

	// Log gets the events that matter to an operator. Only the debug level has a line for each
	// request.
	Log *slog.Logger

	// Waiting, if not nil, gets the reason why the node cannot start yet, whenever that changes. It must
	// not block.
	Waiting func(proto.Wait)

	// WhyWaiting, if not nil, returns the text by which a node without a tree refuses clients that
	// may read. Other clients learn only that it waits. It must not block.
	WhyWaiting func() string

	// Ready, if not nil, is called when the node has its tree and begins to serve. It must not
	// block. If the node gives up its cluster later (see Recover), GivesUp is called with the
	// reason before the node ends, and Ready again when the next node serves. A node without
	// Recover gives up its cluster, too, if others have recovered it.
	Ready   func(Started)
	GivesUp func(why error)
}

// Started describes a node that begins to serve.
type Started struct {
	ID      string          // the node's id
	Cluster string          // the cluster's name
	Addr    string          // where other nodes dial it: see Config.Advertise
	Store   *store.Store    // its tree, for any reader
	Local   api.Node        // the node, for the other ports of this process
	Past    *past.Reader    // reads old states of the tree
	Counts  *tally.Counters // its metrics

	// Warn logs an event that other programs can cause. It leaves out lines beyond a limit.
	Warn func(msg string, args ...any)

	// Joined is closed when the node has its place in the cluster. It is then a member, or a follower
	// because no slot is free or it cannot be a member, as when it lacks a required journal. If the node
	// is a member, the cluster again survives the loss of another member as well as it did with this
	// node's predecessor.
	Joined <-chan struct{}
}

// ErrNotDialable reports that Addr is a valid address, but one that other nodes cannot dial.
var ErrNotDialable = bootstrap.ErrNotDialable

// Check returns an error for a field that is wrong. It returns ErrNotDialable only if all other
// fields are right.
func (cfg Config) Check() error {
	cfg.setDefaults()
	return cfg.validate()
}

// Preference says whether reads or writes stay fast if members are far apart.
type Preference string

// The values of Preference.
const (
	// PreferWrites makes a write wait only for the nearest quorum. Distant members then have to ask a
	// quorum for each read.
	PreferWrites Preference = "writes"
	PreferReads  Preference = "reads" // every member reads from memory, and writes wait for all of them
)

// withDefaults sets the defaults, and returns an error for a field that is wrong.
func (cfg Config) withDefaults() (Config, error) {
	cfg.setDefaults()
	if cfg.Log == nil {
		return cfg, errors.New("a logger is required")
	}
	return cfg, cfg.validate()
}

func (cfg *Config) setDefaults() {
	setDefault(&cfg.Cluster, DefaultCluster)
	setDefault(&cfg.Timeout, DefaultTimeout)
	setDefault(&cfg.AttachTimeout, DefaultAttachTimeout)
	setDefault(&cfg.Fill, consensus.DefaultFill)
	setDefault(&cfg.Pulse, DefaultPulse)
	if cfg.Fill > consensus.DefaultFill {
		setDefault(&cfg.Prefer, PreferReads)
	}

	setDefault(&cfg.Prefer, PreferWrites)
	setDefault(&cfg.Alpha, consensus.DefaultAlpha)
	setDefault(&cfg.Command, "doozerd")
	setDefault(&cfg.Version, "unknown")
	if cfg.Secrets == nil {
		cfg.Secrets = access.Open()
	}
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (cfg *Config) validate() error {
	host, err := hostport.HostOf(cfg.Addr)
	if err != nil {
		return fmt.Errorf("the address to listen on: %w", err)
	}
	if cfg.Advertise != "" {
		if advertised, err := hostport.HostOf(cfg.Advertise); err != nil {
			return fmt.Errorf("the address to advertise: %w", err)
		} else if hostport.IsWildcard(advertised) {
			return fmt.Errorf("the address to advertise: %q has no host", cfg.Advertise)
		}
	}

	for _, addr := range cfg.Attach {
		if _, err := hostport.HostOf(addr); err != nil {
			return fmt.Errorf("the address to attach to: %w", err)
		}
	}

	switch {
	case ctlvalue.Check(ctl.Name, []byte(cfg.Cluster)) != nil:
		return fmt.Errorf("the cluster's name: %.40q is invalid: use only A-Z a-z 0-9 . - _", cfg.Cluster)
	case cfg.Fill < 10*time.Millisecond || cfg.Fill > 10*time.Second:
		return fmt.Errorf("fill: %v is out of range: use 10ms to 10s", cfg.Fill)
	case cfg.Timeout < 10*cfg.Fill:
		return fmt.Errorf("timeout: %v is less than ten times fill, %v", cfg.Timeout, cfg.Fill)
	case cfg.Prefer != PreferReads && cfg.Prefer != PreferWrites:
		return fmt.Errorf("prefer: %.40q is neither reads nor writes", cfg.Prefer)
	case cfg.Pulse < 10*time.Millisecond:
		return fmt.Errorf("pulse: %v is less than 10ms", cfg.Pulse)
	case min(cfg.Limits.Clients, cfg.Limits.HostClients, cfg.Limits.Watches) < 0:
		return fmt.Errorf("a limit is negative: %d clients, %d clients per host, %d watches",
			cfg.Limits.Clients, cfg.Limits.HostClients, cfg.Limits.Watches)
	case cfg.Drain < 0:
		return fmt.Errorf("drain: %v is negative", cfg.Drain)
	case cfg.ExtraDrain < 0:
		return fmt.Errorf("ExtraDrain: %v is negative", cfg.ExtraDrain)
	case cfg.AttachTimeout < 0:
		return fmt.Errorf("attach timeout: %v is negative", cfg.AttachTimeout)
	case cfg.Members < 0 || cfg.Members > consensus.MaxMembers:
		return fmt.Errorf("members: %d is out of range: use 1 to %d", cfg.Members, consensus.MaxMembers)
	case cfg.BootstrapOnce && cfg.Recover == "" && (cfg.usesSeeds() || len(cfg.Attach) == 0):
		return errors.New("bootstrap-once: a node that can bootstrap a cluster needs a data directory: set -data-dir")
	case cfg.Alpha < 64:
		return fmt.Errorf("alpha: %d is less than 64", cfg.Alpha)
	}

	if err := cfg.bootstrap().CheckRestore(cfg.Alpha); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if err := cfg.checkRecover(); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if err := cfg.checkCertificate(cmp.Or(cfg.Advertise, cfg.Addr)); err != nil {
		return fmt.Errorf("TLS: %w", err)
	}
	if hostport.IsWildcard(host) && cfg.Advertise == "" && !cfg.usesSeeds() {
		return fmt.Errorf("the address to listen on: %q is %w", cfg.Addr, ErrNotDialable)
	}
	return nil
}

// checkRecover returns an error if Recover contradicts another field.
func (cfg *Config) checkRecover() error {
	switch {
	case cfg.Recover == "":
	case cfg.Locate != nil && len(cfg.Attach) == 0:
		return errors.New("a cluster that is found by a name service cannot recover: the nodes have to know each other's addresses")
	case len(cfg.Attach) > 0 && cfg.Members == 0:
		return errors.New("the number of members is missing: without it the node can only join a running cluster")
	}
	return nil
}

// BootstrapPermit is the name of a file: see Config.BootstrapOnce.
const BootstrapPermit = bootstrap.PermitName

// bootstrap returns the part of cfg that says where the node gets its tree from.
func (cfg *Config) bootstrap() *bootstrap.Config {
	return &bootstrap.Config{
		Addr:          cfg.Addr,
		Advertise:     cfg.Advertise,
		Attach:        cfg.Attach,
		AttachTimeout: cfg.AttachTimeout,
		Locate:        cfg.Locate,
		Members:       cfg.Members,
		Restore:       (*bootstrap.Restore)(cfg.Restore),
		Recover:       cfg.Recover,
		FastWrites:    cfg.FastWrites,
		Once:          cfg.BootstrapOnce,
		ReadersEnd:    cfg.readersEnd(),
		OpenReads:     cfg.OpenReads,
		Command:       cfg.Command,
		Log:           cfg.Log,
		Waiting:       cfg.reportWait,
		WhyWaiting:    cfg.WhyWaiting,
		Limits:        store.Config{History: cfg.History, HistoryBytes: cfg.HistoryBytes, MaxBytes: cfg.MaxBytes},
	}
}

// newIdentity returns the identity of a new node at an address.
func (cfg *Config) newIdentity(addr string) *handshake.Identity {
	return &handshake.Identity{
		ID:      handshake.NewID(),
		Cluster: cfg.Cluster,
		Drill:   cfg.Drill,
		Alpha:   cfg.Alpha,
		Addr:    addr,
		Release: cfg.Version,
		Secrets: cfg.Secrets,
		Keys:    cfg.Keys,
		Times:   new(handshake.Times),
	}
}

// readersEnd returns how long a member may still answer reads under its read lease after a majority of
// the others has stopped.
func (cfg *Config) readersEnd() time.Duration {
	longest := consensus.MaxDefaultLease
	if cfg.Prefer == PreferReads {
		longest = consensus.MaxDistantLease
	}
	return max(cfg.Fill, longest*5/4) // The extra quarter allows for the drift of both nodes' clocks.
}

// usesSeeds reports whether the node finds or founds its cluster by the addresses in Attach.
func (cfg *Config) usesSeeds() bool { return cfg.bootstrap().UsesSeeds() }

// meetsOthers reports whether the node can found or recover a cluster together with others.
func (cfg *Config) meetsOthers() bool { return cfg.bootstrap().MeetsOthers() }

// attachOnlyTo lets the next node attach to the cluster at addr, and never begin one of its own.
func (cfg *Config) attachOnlyTo(addr string) {
	others := slices.DeleteFunc(slices.Clone(cfg.Attach), func(other string) bool { return other == addr })
	cfg.Attach, cfg.Members, cfg.Restore = slices.Insert(others, 0, addr), 0, nil
}

// Restore is the state with which a new cluster begins instead of an empty tree. It holds the files
// of a cluster that was lost, all at one revision above any of that cluster's. So clients that
// remember an old revision notice: a compare-and-set with it fails, and a read or a watch at it is
// too late. doc/recover.md has the details.
type Restore struct {
	// Rev is the revision at which the store begins, and that of every restored file: from 1 to
	// 2^53-1 less twice Config.Alpha. It has to be above every revision of the lost cluster,
	// including those of writes that the files lack. So leave a wide margin.
	Rev int64

	// FromID is the content of /ctl/id in the lost cluster, and FromRev the last of its revisions
	// that the files show: 0 or more, and below Rev. Both are written to /ctl/origin if FromID is
	// an id. Not every cluster had one.
	FromID  string
	FromRev int64

	// FromTime is the time of FromRev, which the status shows. The zero time means unknown.
	FromTime time.Time

	// Files yields the files, in any order. Their field Rev is ignored. Files under /ctl are left
	// out, except those of sessions: all sessions have ended with the lost cluster, and the new one
	// deletes their files. The first error ends the iteration, and the node does not start.
	Files iter.Seq2[store.File, error]

	// Unstarted says that this node only writes the journal of Config.Recover, and that no client
	// reaches it. A node that starts with that journal later begins one cluster together with a
	// majority of its Config.Attach, whose journals are empty or restored from the same files.
	Unstarted bool
}

// CheckRestore makes a cluster with cfg.Restore as Run does, but only returns the error that Run
// would return. It reads all of Restore.Files.
func (cfg Config) CheckRestore(ctx context.Context) error {
	if cfg.Restore == nil {
		return nil
	}
	cfg.Log, cfg.Locate = slog.New(slog.DiscardHandler), nil
	cfg, err := cfg.withDefaults()
	if err != nil {
		return err
	}

	_, err = bootstrap.FindTree(ctx, *cfg.bootstrap(), cfg.newIdentity(cmp.Or(cfg.Advertise, cfg.Addr)), nil)
	return err
}

// reportWait tells the program why the node waits.
func (cfg *Config) reportWait(why proto.Wait) {
	if cfg.Waiting != nil {
		cfg.Waiting(why)
	}
}
