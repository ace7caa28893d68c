package web

import (
	"bytes"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// clusterInfo is the state of the cluster, as this node sees it.
type clusterInfo struct {
	Health  string        `json:"health"`  // the state of /v1/health, with weak for "at risk"
	Summary string        `json:"summary"` // the findings of /v1/health in one line
	Node    *proto.Status `json:"node"`
	Slots   []slotInfo    `json:"slots"`
	Nodes   []nodeInfo    `json:"nodes"`

	Recovery []string `json:"recovery,omitempty"` // the state of recovery in a few sentences

	RecoverySummary string        `json:"recovery_summary,omitempty"` // Recovery in one line
	Journals        []journalInfo `json:"journals,omitempty"`         // the nodes' journals, while recovery is on

	// Storage has the size of the store, if the sender may see it, and then the sizes of quotas.
	Storage []storageInfo `json:"storage,omitempty"`
	// Begins is the earliest time in this node's history or journal, if they have times.
	Begins time.Time `json:"begins,omitzero"`
	// Restricted is true if the sender's rules hide the figures about the whole tree. These are 0 in Node.
	Restricted bool `json:"restricted,omitempty"`
}

// storageInfo is the size of a directory with a quota, or that of the store.
type storageInfo struct {
	Dir      string `json:"dir,omitempty"` // empty for the store
	Bytes    int64  `json:"bytes"`
	MaxBytes int64  `json:"max_bytes"`
	State    string `json:"state,omitempty"` // see health.Fullness
}

func describeStorage(st *proto.Status) (rows []storageInfo) {
	if st.Bytes > 0 {
		rows = append(rows, storageInfo{"", st.Bytes, st.MaxBytes, health.Fullness(st.Bytes, st.MaxBytes)})
	}
	for _, q := range st.Quotas {
		rows = append(rows, storageInfo{q.Dir, q.Bytes, q.MaxBytes, health.Fullness(q.Bytes, q.MaxBytes)})
	}
	return rows
}

// pastBegins returns the earliest time in the history of v or in the node's journal, or the zero time.
func pastBegins(v store.View, st *proto.Status) time.Time {
	begins, own := past.HistoryBegins(v), recoveryOf(st).Own
	if own != nil && !own.OldestTime.IsZero() && (begins.IsZero() || own.OldestTime.Before(begins)) {
		return own.OldestTime
	}
	return begins
}

// slotInfo describes a slot, which is a file of /ctl/cal.
type slotInfo struct {
	Slot    string `json:"slot"`
	ID      string `json:"id"`                // empty if the slot is free
	Unknown bool   `json:"unknown,omitempty"` // no node with this id is registered, so the slot casts no vote
	Lost    string `json:"lost,omitempty"`    // the node that lost this slot, if the slot is free
}

// nodeInfo is a node that is registered under /ctl/node, is a member, or lost its slot.
type nodeInfo struct {
	ID      string `json:"id"`
	Addr    string `json:"addr"`
	Host    string `json:"hostname"`
	Version string `json:"version"`
	Slot    string `json:"slot,omitempty"`
	Role    string `json:"role"` // member; follower; shunned: it was a member, and lost its slot
	Member  bool   `json:"member"`
	Alive   bool   `json:"alive"`
	Suspect bool   `json:"suspect"` // this node treats it as failed
	Slow    bool   `json:"slow"`    // A quorum finds the node repeatedly late.
	// AnswerUS is the typical round-trip time from this node to the described node, in microseconds. It
	// is 0 if this node does not measure it.
	AnswerUS int64 `json:"answer_us"`
	// HeardMS is the time in milliseconds since the described node's last message. It is -1 if there was
	// none, or the node is not a member.
	HeardMS int64 `json:"heard_ms"`
	Cut     int   `json:"cut"`     // how many live members cannot hear it, or cannot be heard by it
	Applied int64 `json:"applied"` // the revision that the node last reported as applied
	// Lag is how many revisions the node is behind the most advanced one. It is nil if that is unknown,
	// as for a silent node.
	Lag      *int64 `json:"lag,omitempty"`
	Writable bool   `json:"writable"` // it proposes writes itself

	Health string `json:"health"` // well, weak or down
	State  string `json:"state"`  // the cause of Health, for people
}

// serveCluster answers with this node's view of the cluster, also without a quorum.
func (rq *request) serveCluster() error {
	status, err := api.StatusAfterRead(rq.ctx, rq.cfg.Node)
	if err != nil {
		return err
	}
	visible.HideStatus(status, rq.who.User())
	c, verdict := describeCluster(status, readRegistry(rq.cfg.Store, status.ID)), rq.assess(status, nil)
	c.Health, c.Summary = healthName(verdict.State()), verdict.String()
	if c.Health == down {
		c.noteOutage()
	}
	c.Storage, c.Begins, c.Restricted = describeStorage(status), pastBegins(rq.cfg.Store.View(), status), !rq.seesFigures()
	if recoveryOf(status).On {
		c.Journals = describeJournals(status, c.Nodes, rq.cfg.Node.Journals())
	}
	return rq.send(c)
}

const (
	maxNodes  = 1024 // the most nodes that are shown; a node connects to no more
	oldPulses = 5    // a node is silent if it wrote no pulse while this node wrote this many
)

// registry is the part of the tree that describes the nodes.
type registry struct {
	slots []slotInfo
	// nodes has the registered nodes, sorted by id, and then the former members whose slots are still
	// free.
	nodes []registered
	old   int64 // a node without a sign of life since this revision is silent
}

// registered holds the contents of a node's files.
type registered struct {
	id string
	ctl.Node
	pulse int64 // revision of its last pulse
	sign  int64 // newest revision of its files: its last sign of life
}

// find returns the node with an id, or the zero value.
func (r *registry) find(id string) registered {
	for _, n := range r.nodes {
		if n.id == id {
			return n
		}
	}
	return registered{}
}

// readRegistry reads the current tree, and for nodes that lost their slots the tree as it was
// before. It measures time by the pulses of the node self.
func readRegistry(st *store.Store, self string) *registry {
	v := st.View()
	r := &registry{old: oldPulse(st, v, self)}
	for _, id := range listEntries(v, ctl.Nodes) {
		r.nodes = append(r.nodes, readNode(v, id))
	}

	for _, name := range listEntries(v, ctl.Slots) {
		id, rev := v.Get(ctl.SlotFile(name))
		slot := slotInfo{Slot: name, ID: shortText(bytes.TrimSpace(id))}
		if slot.ID == "" {
			if before, err := st.At(rev - 1); err == nil {
				r.noteLostSlot(&slot, before)
			}
		}
		r.slots = append(r.slots, slot)
	}
	return r
}

// noteLostSlot records which node had a free slot before, if any.
func (r *registry) noteLostSlot(slot *slotInfo, before store.View) {
	id, _ := before.Get(ctl.SlotFile(slot.Slot))
	if slot.Lost = shortText(bytes.TrimSpace(id)); slot.Lost == "" {
		return
	}
	if n := readNode(before, slot.Lost); n.Addr != "" && r.find(n.id).id == "" {
		n.Writable, n.sign = false, 0
		r.nodes = append(r.nodes, n)
	}
}

// listEntries returns the first maxNodes names in a directory.
func listEntries(v store.View, dir string) (names []string) {
	all, err := v.Entries(dir, 0)
	if err != nil {
		return nil // There is no such directory.
	}
	for name := range all {
		if len(names) == maxNodes {
			break
		}
		names = append(names, name)
	}
	return names
}

// shortText returns the beginning of a value. Values that nodes write fit completely; people may
// write longer ones.
func shortText(value []byte) string { return string(value[:min(len(value), previewLen)]) }

func readNode(v store.View, id string) registered {
	n := registered{id: id}
	for _, entry := range []string{ctl.Addr, ctl.FullAddr, ctl.Hostname, ctl.Version, ctl.Writable, ctl.Applied} {
		value, rev := v.Get(ctl.NodeFile(id, entry))
		n.Set(entry, shortText(value))
		n.sign = max(n.sign, rev)
		if entry == ctl.Applied {
			n.pulse = max(rev, 0)
		}
	}
	return n
}

// oldPulse returns the revision of the pulse that a node wrote oldPulses pulses ago, or 0 if it is
// unknown. Pulses measure time because nodes normally write them equally often, and no node can
// write one without a majority. So no node counts as silent only because the cluster could not
// write.
func oldPulse(st *store.Store, v store.View, id string) int64 {
	path := ctl.NodeFile(id, ctl.Applied)
	_, rev := v.Get(path)
	for range oldPulses {
		before, err := st.At(rev - 1)
		if err != nil {
			return 0
		}
		_, rev = before.Get(path)
	}
	return max(rev, 0)
}
