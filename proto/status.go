package proto

import "time"

// Status is the state of a node: the value of the response to STATUS, as JSON. Fields may be added.
type Status struct {
	ID       string `json:"id"`
	Cluster  string `json:"cluster"`
	Addr     string `json:"addr"`
	Version  string `json:"version"`
	Member   bool   `json:"member"`   // the node is a voting member
	Writable bool   `json:"writable"` // the node proposes writes itself; otherwise it forwards them
	Leaving  bool   `json:"leaving"`  // the node is shutting down, and hands over its work
	Joining  bool   `json:"joining"`  // the node is becoming a member

	Rev       int64 `json:"rev"`        // the revision of the last applied change
	Applied   int64 `json:"applied"`    // the position up to which the consensus log is applied
	FirstKept int64 `json:"first_kept"` // the lowest revision that can be read
	// LeaseMS is how long the node can still serve reads without contacting other members, in
	// milliseconds. It is 0 if the node has to contact them, and -1 if there are no others.
	LeaseMS int64 `json:"lease_ms"`

	// Time is the cluster's time, with which changes are stamped: the median of the members' clocks.
	Time time.Time `json:"time,omitzero"`
	// how far the clock of the node's machine is ahead of Time, in milliseconds; negative: behind
	ClockAheadMS int64 `json:"clock_ahead_ms,omitempty"`

	Quorum   int            `json:"quorum"`  // the number of members that form a quorum
	Members  []MemberStatus `json:"members"` // the members, as this node sees them
	Sessions int            `json:"sessions"`
	Waiting  int            `json:"waiting"`  // queued writes
	Proposed int            `json:"proposed"` // writes of this node's clients that the members are agreeing on
	Clients  int            `json:"clients"`  // connections of TCP clients, and of HTTP requests that wait

	MaxClients int `json:"max_clients"` // the limit of Clients
	Streams    int `json:"streams"`     // requests without an end, mostly watches
	MaxStreams int `json:"max_streams"` // the limit of Streams

	// how many clients, watches and requests the node has refused since its start, because it was
	// full, and the time since the last one, in milliseconds
	Refused   int64 `json:"refused,omitempty"`
	RefusedMS int64 `json:"refused_ms,omitempty"`

	// the size of the tree: values, paths, and a fixed amount for each file and directory
	Bytes    int64         `json:"bytes"`
	MaxBytes int64         `json:"max_bytes"`        // the limit of Bytes for writes at this node; -1 for none
	Quotas   []QuotaStatus `json:"quotas,omitempty"` // the directories that have a quota

	// the limits of the history: -hist and -histbytes
	MaxHistory      int   `json:"max_history,omitempty"`
	MaxHistoryBytes int64 `json:"max_history_bytes,omitempty"`

	Recovery *RecoveryStatus `json:"recovery,omitempty"`
	Etcd     *EtcdStatus     `json:"etcd,omitempty"` // nil without doozerd -etcd

	// Certificates has the certificate of each node that reports one, followed by its CAs. It is empty
	// without TLS.
	Certificates []CertificateStatus `json:"certificates,omitempty"`

	// Hears has an entry for each member from which this node receives messages. The entry lists the ids
	// of the other members from which that member receives messages.
	Hears map[string][]string `json:"hears,omitempty"`
	// Uncallable has the ids of the members that are connected to this node, but accept no new connection
	// from it.
	Uncallable []string `json:"uncallable,omitempty"`
	// Unresolved has the addresses of the members whose host names this node cannot resolve.
	Unresolved []string `json:"unresolved,omitempty"`
	// Restarting has the addresses of the members that keep restarting while this node runs.
	Restarting []string `json:"restarting,omitempty"`
	// SlowNetwork is true if even the quorum nearest to this member answers late.
	SlowNetwork bool `json:"slow_network,omitempty"`

	// Forwarded counts the writes that this member has passed to another one since its start, because
	// its own entries would have delayed the others.
	Forwarded int64 `json:"forwarded,omitempty"`

	// for how many milliseconds this node has lacked a change that another one has
	LagMS int64 `json:"lag_ms,omitempty"`

	// whether the nodes have the same tree
	Trees TreeStatus `json:"trees,omitzero"`
	// the port of the node's HTTP API; 0 if it has none
	HTTPPort int `json:"http_port,omitempty"`
	// the certificates of the CAs that the node trusts, as PEM; none without TLS, or above 32 KiB
	CAs []string `json:"cas,omitempty"`
	// the nodes that have not finished a rotation of the secrets or the CA, by their addresses
	Rotations map[string]Rotation `json:"rotations,omitempty"`
	// Rights is the level of permissions of the client that requested the status.
	Rights Rights `json:"rights,omitempty"`
	// Settings is nil if the node has no settings file.
	Settings *SettingsStatus `json:"settings,omitempty"`
	// Timing has each member's -fill and -prefer flags, by address, if the members differ in them.
	Timing map[string]string `json:"timing,omitempty"`
	// Memory is nil if the tree fits into the node's memory.
	Memory *MemoryShortage `json:"memory_shortage,omitempty"`
	// SessionUse is nil unless the store is nearly full, and sessions take a tenth of it or more.
	SessionUse *SessionUse `json:"session_use,omitempty"`
	// Rejections counts the mirrors at this node that reject their files, the most frequent globs first.
	Rejections []Rejection `json:"rejections,omitempty"`
}

// Rejection counts the mirrors of one glob that reject their files.
type Rejection struct {
	// Glob is empty in the last entry, which sums up further globs and those that the client may not see.
	Glob    string `json:"glob,omitempty"`
	Mirrors int    `json:"mirrors"`
}

// SessionUse says how much of the tree the sessions take.
type SessionUse struct {
	Bytes int64 `json:"bytes"` // the size of all sessions, without their files
	// User has the largest part of them. It is an address for clients without a user, and empty if the
	// author is unknown or hidden.
	User      string `json:"user,omitempty"`
	UserBytes int64  `json:"user_bytes,omitempty"` // the size of the sessions of User
}

// MemoryShortage describes a node whose tree is larger than its memory allows.
type MemoryShortage struct {
	Source string `json:"source"` // the name of the tightest memory limit, such as memory.max
	Bytes  int64  `json:"bytes"`  // the value of the limit named in Source, at the node's start unless Lowered
	Needed int64  `json:"needed"` // a memory limit at which the tree fits, and can grow by an eighth

	// Raised is true if the limit has risen since the node's start. A restart makes the node use it.
	Raised bool `json:"raised,omitempty"`
	// Lowered is true if the limit has fallen since the node's start.
	Lowered bool `json:"lowered,omitempty"`
	// OthersHaveMore is true if at least half of the members have clearly more memory for the tree.
	// Members that do not say count by their limit, unless the operator has set this node's -max-bytes.
	OthersHaveMore bool `json:"others_have_more,omitempty"`
}

// SettingsStatus compares the files of a node with the settings that it runs with.
type SettingsStatus struct {
	Pending []string `json:"pending,omitempty"` // the names of the settings that a restart would change
	Invalid bool     `json:"invalid,omitempty"` // the node's release could not start with the files
	Unknown bool     `json:"unknown,omitempty"` // the node could not read the files in time
}

// Rotation says how far a node is in a rotation of the secrets and the CA. It is zero outside of one.
type Rotation struct {
	OldSecrets bool `json:"old_secrets,omitempty"` // the node also accepts the previous secrets

	// Only a node that issues its own certificate reports these.
	NextCA bool `json:"next_ca,omitempty"` // the node also trusts a newer CA than it signs with
	OldCA  bool `json:"old_ca,omitempty"`  // the node also trusts an older CA than it signs with
}

// Rights says how much a client may do.
type Rights string

// The values of Rights.
const (
	RightsAdmin  Rights = "admin"  // the client may do everything
	RightsReader Rights = "reader" // the client may read all files, except those that define users
	RightsRules  Rights = "rules"  // the client may do what its user's rules allow
)

// CertificateStatus describes the certificate of a node, or of a CA that it depends on.
type CertificateStatus struct {
	Addr    string `json:"addr,omitempty"` // the address of the node
	Subject string `json:"subject"`
	CA      bool   `json:"ca,omitempty"`

	// Due and Expires are zero for a certificate that the node renews itself.
	Due     time.Time `json:"due,omitzero"` // when the certificate becomes due for replacement
	Expires time.Time `json:"expires,omitzero"`
}

// IsDue reports whether the certificate has to be replaced at a time.
func (c CertificateStatus) IsDue(now time.Time) bool { return !c.Due.IsZero() && now.After(c.Due) }

// HasExpired reports whether the certificate is no longer valid at a time.
func (c CertificateStatus) HasExpired(now time.Time) bool {
	return !c.Expires.IsZero() && now.After(c.Expires)
}

// EtcdStatus is the state of the doozer-etcd that a node runs. If Serves is false and Problem is empty,
// the gateway is still starting.
type EtcdStatus struct {
	Serves   bool   `json:"serves"`
	URL      string `json:"url,omitempty"`     // the URL at which etcd clients reach the gateway
	Problem  string `json:"problem,omitempty"` // why the gateway does not serve, or not reliably
	Version  string `json:"version,omitempty"`
	Restarts int64  `json:"restarts"` // how often the gateway has exited or failed to start
}

// RefusesClients reports whether the node has refused a client or a watch in the last five minutes.
func (s *Status) RefusesClients() bool {
	return s.Refused > 0 && s.RefusedMS < (5*time.Minute).Milliseconds()
}

// QuotaStatus is the state of a directory with a quota.
type QuotaStatus struct {
	Dir      string `json:"dir"`
	Bytes    int64  `json:"bytes"`     // the size of everything below Dir
	MaxBytes int64  `json:"max_bytes"` // the limit; -1 if the file with the quota is invalid
}

// MemberStatus is a member as this node sees it.
type MemberStatus struct {
	ID      string `json:"id"`
	HeardMS int64  `json:"heard_ms"` // milliseconds since the member's last message; -1 if there was none
	Links   int    `json:"links"`    // how many members have a two-way connection to it, itself included
	Suspect bool   `json:"suspect"`  // the member is suspected to have failed, so others do not wait for it
	Applied int64  `json:"applied"`  // the last log position that the member has reported as applied

	// Slow says that the member is sick: a quorum finds its answers or its journal repeatedly late.
	// Writes at the other members do not wait for it; those of its own clients take longer.
	Slow bool `json:"slow"`

	// AnswerUS is how long the member usually takes to answer this node, in microseconds. It is 0 for
	// this node itself, and if this node is a follower.
	AnswerUS int64 `json:"answer_us"`

	// LagMS says for how long the member has lacked a change that this node has, in milliseconds. Behind
	// says that it cannot keep up: its lag has been seconds for a while, which distance never causes.
	LagMS  int64 `json:"lag_ms,omitempty"`
	Behind bool  `json:"behind,omitempty"`
}
