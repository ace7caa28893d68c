package proto

import "time"

// RecoveryStatus is the part of Status about recovery: how a cluster gets its tree back after its
// nodes have lost their memory.
type RecoveryStatus struct {
	On      bool   `json:"on"`                // the tree lists the journals of the members
	Journal string `json:"journal,omitempty"` // the id of the journal next to this node; "": it has none that counts
	// the state of that journal, as its program says; nil: there is none
	Own *OwnJournal `json:"own_journal,omitempty"`
	// that journal has saved nothing since this node started, so the node is not ready
	Unsaved bool  `json:"unsaved,omitempty"`
	Durable int64 `json:"durable"` // a majority of the members' journals has the tree up to this revision on disk
	// the age of the oldest revision above Durable, in milliseconds; 0 if there is none
	BehindMS int64           `json:"behind_ms"`
	Journals []JournalStatus `json:"journals,omitempty"` // of the members
	Mode     string          `json:"mode,omitempty"`     // while recovery is on: ModeDurable or ModeFast
	// while it is off, though a node has a journal: the addresses of the nodes that have none
	Without []string `json:"without,omitempty"`
	Closed  string   `json:"closed,omitempty"` // why this node refuses clients after a recovery
	Spare   string   `json:"spare,omitempty"`  // why this node cannot be a member while recovery is on
	// the addresses of members that this node does not hear. One may have the only copy of the
	// latest writes, so the others do not continue without it
	Awaits string     `json:"awaits,omitempty"`
	Last   *Recovered `json:"last,omitempty"` // the latest recovery; nil if there was none

	Backups []BackupStatus `json:"backups,omitempty"` // those that report to /ctl/backup

	Conflicts []Conflict `json:"conflicts,omitempty"` // that this node has with others now

	Losses []Loss `json:"losses,omitempty"` // that backups report now

	// The other side of a split brain has used this revision, and this cluster is not above it yet.
	RaiseAbove int64 `json:"raise_above,omitempty"`

	// While the members change, a write needs a quorum of each of these groups of journals.
	Groups [][]string `json:"groups,omitempty"`

	// The addresses of the members that have returned with another journal, by the id of that
	// journal, until an operator confirms it. Releases up to 1.4.0 send none.
	NewJournals map[string]string `json:"new_journals,omitempty"`
}

// Loss says that a backup has acknowledged writes which the cluster lacks.
type Loss struct {
	Backup   string `json:"backup,omitempty"` // the path of its report
	Rev      int64  `json:"rev"`              // of the last such write
	Snapshot string `json:"snapshot"`         // the file or folder that has them, on the backup's machine
}

// Conflict is a node of another cluster that this node is in touch with. Each has durable data that
// the other lacks, so neither follows the other until an operator decides.
type Conflict struct {
	Addr    string `json:"addr"`             // of the other node
	Cluster string `json:"cluster"`          // the id of its cluster
	Own     string `json:"own"`              // the id of this node's cluster
	Serves  bool   `json:"serves,omitempty"` // the other cluster has quorum
	Loss    bool   `json:"loss,omitempty"`   // the other node has writes that a recovery of this cluster has lost

	// The numbers of files outside of /ctl; 0: unknown; -1: none.
	Files    int64 `json:"files,omitempty"`
	OwnFiles int64 `json:"own_files,omitempty"`

	// The following fields are set if both clusters descend from one, without a restore.
	Parted     int64 `json:"parted,omitempty"`      // the last revision that both have
	Written    int64 `json:"written,omitempty"`     // the other node has no later write of a client
	OwnWritten int64 `json:"own_written,omitempty"` // nor has this node
	Superseded bool  `json:"superseded,omitempty"`  // an operator has declared that this cluster supersedes the other
}

// BackupStatus is the state of a backup, by its latest report.
type BackupStatus struct {
	Name     string `json:"name"`      // of its file in /ctl/backup
	Rev      int64  `json:"rev"`       // it has the tree up to this revision on disk
	BehindMS int64  `json:"behind_ms"` // as in RecoveryStatus
}

// The modes of writes in a cluster with journals.
const (
	ModeDurable = "durable" // a write is answered when a majority of the journals has it on disk
	ModeFast    = "fast"    // a write is answered when a majority of the members has it in memory
)

// JournalStatus is the state of a member's journal, as the tree shows it.
type JournalStatus struct {
	ID   string `json:"id"`
	Addr string `json:"addr,omitempty"` // of the node next to it; "" if that is not registered
	// it has the tree up to this revision on disk; 0: it has not reported any revision of this
	// cluster
	Rev      int64 `json:"rev"`
	BehindMS int64 `json:"behind_ms"` // as in RecoveryStatus
}

// OwnJournal is the state of the journal next to a node, as the program that writes it says.
type OwnJournal struct {
	Rev      int64  `json:"rev"`               // up to this revision it has everything on disk
	BehindMS int64  `json:"behind_ms"`         // for how long it has been behind the cluster
	Free     int64  `json:"free_bytes"`        // free space on its disk
	Version  string `json:"version,omitempty"` // of the program; "": an earlier release
	Problem  string `json:"problem,omitempty"` // why it is not written now

	Syncs SyncTimes `json:"syncs,omitzero"` // zero up to release 1.3.0

	// DroppedLogLines counts the lines that the writer could not log since its start.
	DroppedLogLines int64 `json:"dropped_log_lines,omitempty"`

	Verification
}

// Verification is what a journal or a backup has found by reading its own files again. Earlier
// releases leave it zero.
type Verification struct {
	Verified   time.Time `json:"verified,omitzero"`    // the end of the last pass since the writer's start
	Oldest     int64     `json:"oldest_rev,omitempty"` // from this revision on, all can be restored
	OldestTime time.Time `json:"oldest_time,omitzero"` // of that revision
	Damaged    int       `json:"damaged,omitempty"`    // parts of the history; the newest tree needs none of them
	Repairs    int       `json:"repairs,omitempty"`    // snapshots requested because of damage, since that start
}

// Recovered describes a recovery: the file /ctl/recovery/last, as JSON.
type Recovered struct {
	At      time.Time `json:"at"`      // when the new cluster was founded
	Cluster string    `json:"cluster"` // the id of the lost cluster
	// its last revision that was recovered. Later changes are missing
	Rev     int64           `json:"rev"`
	Time    time.Time       `json:"time,omitzero"` // when a node received that revision; zero: unknown
	From    string          `json:"from"`          // the address of the node that had it
	Sources []RecoverSource `json:"sources"`       // the nodes that took part
	// the journals of members that did not take part: they can have later changes
	Missing []string `json:"missing,omitempty"`

	// Complete means that the disks had the durable mode, and that a majority of them had its data.
	// So all writes of that mode are there. The disks cannot know whether a person has ended the
	// mode without them.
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
	Rev     int64  `json:"rev"` // 0: it had no data
}
