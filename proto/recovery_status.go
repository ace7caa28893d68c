package proto

import "time"

// RecoveryStatus is the part of Status about recovery: how a cluster gets its tree back after its
// nodes have lost their memory.
type RecoveryStatus struct {
	On bool `json:"on"` // recovery is on: the tree lists the members' journals
	// Journal is the id of this node's journal, or "" if the node has none that counts for recovery.
	Journal string `json:"journal,omitempty"`
	// Own is the state of this node's journal, as its writer reports it, or nil without a journal.
	Own *OwnJournal `json:"own_journal,omitempty"`
	// Unsaved is true if this node's journal has saved nothing since the node started. The node is then
	// not ready.
	Unsaved bool `json:"unsaved,omitempty"`
	// Durable is the revision up to which a quorum of the members' journals has the tree on disk.
	Durable int64 `json:"durable"`
	// the age of the oldest revision above Durable, in milliseconds; 0 if there is none
	BehindMS int64           `json:"behind_ms"`
	Journals []JournalStatus `json:"journals,omitempty"` // the journals of the members
	Mode     string          `json:"mode,omitempty"`     // while recovery is on: ModeDurable or ModeFast
	// Without lists the addresses of the nodes without a journal. It is set while recovery is off
	// although some node has a journal.
	Without []string `json:"without,omitempty"`
	Closed  string   `json:"closed,omitempty"` // why this node refuses clients after a recovery
	Spare   string   `json:"spare,omitempty"`  // why this node cannot be a member while recovery is on
	// Awaits has the addresses of unreachable members, one of which may hold the only copy of the latest
	// writes. The other members do not continue without that copy.
	Awaits string     `json:"awaits,omitempty"`
	Last   *Recovered `json:"last,omitempty"` // the latest recovery; nil if there was none

	Backups []BackupStatus `json:"backups,omitempty"` // the backups that report to /ctl/backup

	Conflicts []Conflict `json:"conflicts,omitempty"` // this node's current conflicts with other clusters

	Losses []Loss `json:"losses,omitempty"` // the lost writes that backups currently report

	// The other side of a split brain has used this revision, and this cluster is not above it yet.
	RaiseAbove int64 `json:"raise_above,omitempty"`

	// While the members change, a write needs a quorum of each of these groups of journals.
	Groups [][]string `json:"groups,omitempty"`

	// The addresses of the members that have returned with another journal, by the id of that
	// journal, until an operator confirms it.
	NewJournals map[string]string `json:"new_journals,omitempty"`
}

// Loss says that a backup contains acknowledged writes that the cluster lacks.
type Loss struct {
	Backup   string `json:"backup,omitempty"` // the path of the backup's report in the tree
	Rev      int64  `json:"rev"`              // the revision of the last lost write
	Snapshot string `json:"snapshot"`         // the file or directory with these writes, on the backup's machine
}

// Conflict is a node of another cluster that this node is in touch with. Each has durable data that
// the other lacks, so neither follows the other until an operator decides.
type Conflict struct {
	Addr    string `json:"addr"`             // the address of the other node
	Cluster string `json:"cluster"`          // the id of the other node's cluster
	Own     string `json:"own"`              // the id of this node's cluster
	Serves  bool   `json:"serves,omitempty"` // the other cluster has quorum
	Loss    bool   `json:"loss,omitempty"`   // the other node has writes that a recovery of this cluster has lost

	// Files and OwnFiles count the files outside /ctl at the other node and at this one. 0 means unknown,
	// and -1 means none.
	Files    int64 `json:"files,omitempty"`
	OwnFiles int64 `json:"own_files,omitempty"`

	// The following fields are set if both clusters descend from a common ancestor, without a restore.
	Parted     int64 `json:"parted,omitempty"`      // the last revision that both clusters share
	Written    int64 `json:"written,omitempty"`     // the other node has no client write after this revision
	OwnWritten int64 `json:"own_written,omitempty"` // this node has no client write after this revision
	Superseded bool  `json:"superseded,omitempty"`  // an operator has declared that this cluster supersedes the other
}

// BackupStatus is the state of a backup, by its latest report.
type BackupStatus struct {
	Name     string `json:"name"`      // the name of the backup's report file in /ctl/backup
	Rev      int64  `json:"rev"`       // the backup has the tree up to this revision on disk
	BehindMS int64  `json:"behind_ms"` // the age of the oldest revision above Rev, in milliseconds
}

// The modes of writes in a cluster with journals.
const (
	ModeDurable = "durable" // a write is answered when a majority of the journals has it on disk
	ModeFast    = "fast"    // a write is answered when a majority of the members has it in memory
)

// JournalStatus is the state of a member's journal, as the tree shows it.
type JournalStatus struct {
	ID   string `json:"id"`
	Addr string `json:"addr,omitempty"` // the address of the journal's node; "" if it is not registered
	// Rev is the revision up to which the journal has the tree on disk, or 0 if it has reported no
	// revision of this cluster.
	Rev      int64 `json:"rev"`
	BehindMS int64 `json:"behind_ms"` // the age of the oldest revision above Rev, in milliseconds
}

// OwnJournal is the state of the journal next to a node, as the program that writes it says.
type OwnJournal struct {
	Rev      int64  `json:"rev"`               // the journal has everything up to this revision on disk
	BehindMS int64  `json:"behind_ms"`         // how long the journal has been behind the cluster
	Free     int64  `json:"free_bytes"`        // free space on the journal's disk
	Version  string `json:"version,omitempty"` // the writer's version
	Problem  string `json:"problem,omitempty"` // why the journal is not being written

	Syncs SyncTimes `json:"syncs,omitzero"` // durations of disk syncs

	// DroppedLogLines counts the lines that the writer could not log since its start.
	DroppedLogLines int64 `json:"dropped_log_lines,omitempty"`

	Verification
}

// Verification is what a journal or a backup has found by reading its own files again.
type Verification struct {
	Verified   time.Time `json:"verified,omitzero"`    // when the running writer last finished a verification
	Oldest     int64     `json:"oldest_rev,omitempty"` // every revision from this one on can be restored
	OldestTime time.Time `json:"oldest_time,omitzero"` // the time of the revision Oldest
	// Damaged counts the damaged parts of the history. The newest tree needs none of them.
	Damaged int `json:"damaged,omitempty"`
	// Repairs counts the snapshots that were requested because of damage since the writer started.
	Repairs int `json:"repairs,omitempty"`
}

// Recovered describes a recovery: the file /ctl/recovery/last, as JSON.
type Recovered struct {
	At      time.Time `json:"at"`      // when the new cluster was founded
	Cluster string    `json:"cluster"` // the id of the lost cluster
	// Rev is the last recovered revision of the lost cluster. Later changes are missing.
	Rev     int64           `json:"rev"`
	Time    time.Time       `json:"time,omitzero"` // when a node received Rev; zero: unknown
	From    string          `json:"from"`          // the address of the node that had Rev
	Sources []RecoverSource `json:"sources"`       // the nodes that took part
	// the journals of members that did not take part: they can have later changes
	Missing []string `json:"missing,omitempty"`

	// Complete means that the journals recorded durable mode, and that a quorum of them still had their
	// data. So every write made in that mode was recovered. The journals cannot know whether an operator
	// turned durable mode off without them.
	Complete bool `json:"complete,omitempty"`

	// RestoredRev is set if the recovered cluster was itself restored from saved data: the last
	// revision of that data. Later writes are missing, whatever Complete says.
	RestoredRev int64 `json:"restored_rev,omitempty"`

	// RestoredTime is the time of RestoredRev, if it is known.
	RestoredTime time.Time `json:"restored_time,omitzero"`

	// LostAt is a node or backup that has appeared after the recovery, with durable writes that the
	// cluster lacks. Complete is false then.
	LostAt *RecoverSource `json:"lost_at,omitempty"`

	// EarlierLoss is the time of the latest earlier recovery that may have lost writes, or began from
	// a restore. Complete says nothing about those writes.
	EarlierLoss time.Time `json:"earlier_loss,omitzero"`
}

// RecoverSource is a node that took part in a recovery, with the state that it had.
type RecoverSource struct {
	Addr    string `json:"addr"`
	Journal string `json:"journal,omitempty"`
	Rev     int64  `json:"rev"` // the node's last revision; 0 if it had no data of this cluster
}
