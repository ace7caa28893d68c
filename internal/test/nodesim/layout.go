package nodesim

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

// The hosts are named by letters. Those of nodes with journals are the first ones of the alphabet.
const (
	journalHosts = "abcdefgh"
	otherHost    = "p"  // of a practice restore or a copied machine; it is in no -a
	clientHosts  = "uv" // of clients that faults can cut off; the other clients reach every host
	followerHost = "y"  // of a node without a journal
	backupHost   = "z"
)

// layout says which hosts a cluster has, and their settings.
type layout struct {
	members int // at the beginning
	spares  int
	idOrder string // if not "", the hosts with journals, in the order of the ids that these begin with

	follower       bool // there is one
	followerAlone  bool // it has -a without -members
	founderAlone   bool // the first node has no -a; the cluster begins with it, and gets slots for the others
	bootstrapOnce  bool // -bootstrap-once
	fast           bool // -fast-writes
	shortTimeout   bool // -timeout is shorter than many faults, and not a minute
	shortHistory   bool // it holds some seconds of the load
	smallRetention bool // the history and the files of journals are small, so they are replaced during a run
	smallLog       bool // nodes keep 1 MB of changes for those that are behind
	ledger         bool // the load is the ledger, as incidents need it

	distances
	clockRates []int64 // of the monotonic clocks of withNodes, in percent; nil: all are right

	semaphore bool // the load also competes for a semaphore

	maxBytes int64 // the nodes' default limit of the tree; 0 means 1 GB
}

// withJournals returns the hosts of the members and the spares.
func (l layout) withJournals() string { return journalHosts[:l.members+l.spares] }

// withNodes returns the hosts that run a node.
func (l layout) withNodes() string {
	if l.follower {
		return l.withJournals() + followerHost
	}
	return l.withJournals()
}

// servers returns the hosts that run a node or the backup.
func (l layout) servers() string { return l.withNodes() + backupHost }

// ipOf returns the IP address of a host. The addresses sort as the names do.
func ipOf(name rune) string { return fmt.Sprint("10.0.0.", 101+name-'a') }

// addrOf returns the address of the node on a host.
func addrOf(name rune) string { return ipOf(name) + nodePort }

const nodePort = ":8046"

// seeds returns the addresses in -a.
func (l layout) seeds() (addrs []string) {
	for _, name := range l.withJournals() {
		addrs = append(addrs, addrOf(name))
	}
	return addrs
}

// nodeConfig returns the settings of the node on a host, with the defaults of doozerd.
func (l layout) nodeConfig(name rune) peer.Config {
	cfg := peer.Config{
		Addr:          addrOf(name),
		Attach:        l.seeds(),
		Members:       l.members,
		Recover:       journalDir,
		BootstrapOnce: l.bootstrapOnce,
		FastWrites:    l.fast,
		Drain:         10 * time.Second,
		History:       360_000,
		HistoryBytes:  256 << 20,
		MaxBytes:      cmp.Or(l.maxBytes, 1e9),
		MaxBytesFits:  true,
	}
	if l.shortTimeout {
		cfg.Timeout = 3 * time.Second
	}
	if l.shortHistory {
		cfg.History = 1000
	}
	if l.smallLog {
		cfg.LogBytes = 1 << 20
	}
	if l.smallRetention {
		cfg.History, cfg.LogSeqns = 500, 2000
	}

	switch {
	case string(name) == followerHost:
		cfg.Recover = ""
		if l.followerAlone {
			cfg.Members = 0
		}
	case name == 'a' && l.founderAlone:
		cfg.Attach, cfg.Members = nil, 0
	}
	return cfg
}

// journalDir is the folder of the journal on each disk.
const journalDir = "/journal"

// writerConfig returns the settings of a member's writer or of the backup, with the defaults of
// doozer-backup.
func (l layout) writerConfig(member bool) writer.Config {
	cfg := writer.Config{
		Dir:           journalDir,
		Member:        member,
		SegmentBytes:  journal.DefaultSegmentBytes,
		SnapshotBytes: 1 << 30,
		SnapshotAge:   24 * time.Hour,
		Keep:          journal.Retention{Age: 30 * 24 * time.Hour},
	}
	if member {
		cfg.SnapshotBytes, cfg.Keep.Bytes, cfg.KeepIsDefault = 16<<20, 10<<30, true
	} else {
		cfg.Addr, cfg.Report = strings.Join(l.seeds(), ","), backupReport
	}
	if l.smallRetention {
		cfg.SegmentBytes, cfg.SnapshotBytes = 16<<10, 32<<10
		cfg.Keep, cfg.KeepIsDefault = journal.Retention{Age: 20 * time.Second}, false
	}
	return cfg
}

// backupReport is the file in which the backup reports its revision.
const backupReport = ctl.Backups + "/" + backupHost
