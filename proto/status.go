package proto

import "time"

// Status is the state of a node: the value of the response to STATUS, as JSON. Fields may be added.
type Status struct {
	ID       string `json:"id"`
	Cluster  string `json:"cluster"`
	Addr     string `json:"addr"`
	Version  string `json:"version"`
	Member   bool   `json:"member"`   // the node has a slot
	Writable bool   `json:"writable"` // the node proposes writes itself; otherwise it forwards them
	Leaving  bool   `json:"leaving"`  // the node is shutting down, and hands over its work
	Joining  bool   `json:"joining"`  // the node is becoming a member

	Rev       int64 `json:"rev"`        // of the last applied change
	Applied   int64 `json:"applied"`    // the log is applied up to here
	FirstKept int64 `json:"first_kept"` // the lowest revision that can be read
	// how long the node can read without contacting others, in milliseconds; 0 if it has to contact
	// them; -1 if there are none
	LeaseMS int64 `json:"lease_ms"`

	// Time is the time of the cluster, which changes get: the middle of the members' clocks. It is
	// zero from older releases.
	Time time.Time `json:"time,omitzero"`
	// how far the clock of the node's machine is ahead of Time, in milliseconds; negative: behind
	ClockAheadMS int64 `json:"clock_ahead_ms,omitempty"`

	Quorum   int            `json:"quorum"`  // of the members
	Members  []MemberStatus `json:"members"` // as this node sees them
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
	MaxBytes int64         `json:"max_bytes"`        // the limit when this node accepts a write; -1 for none
	Quotas   []QuotaStatus `json:"quotas,omitempty"` // of directories

	// the limits of the history: -hist and -histbytes; 0 up to release 1.4.0
	MaxHistory      int   `json:"max_history,omitempty"`
	MaxHistoryBytes int64 `json:"max_history_bytes,omitempty"`

	Recovery *RecoveryStatus `json:"recovery,omitempty"` // nil from older releases
	Etcd     *EtcdStatus     `json:"etcd,omitempty"`     // nil without doozerd -etcd

	// of all nodes that report theirs, each followed by its CAs; none without TLS
	Certificates []CertificateStatus `json:"certificates,omitempty"`

	// Releases up to 1.2.0 send none of the following.

	// Hears has, for each member that this node hears, the ids of the others which that one hears.
	Hears map[string][]string `json:"hears,omitempty"`
	// the ids of the members that have a link to this one, but accept no new connection from it
	Uncallable []string `json:"uncallable,omitempty"`
	// the addresses of the members whose names this one cannot look up; 1.3.0 does not send them either
	Unresolved []string `json:"unresolved,omitempty"`
	// the addresses of the members that keep restarting while this one runs
	Restarting []string `json:"restarting,omitempty"`
	// even this member's nearest quorum answers late; never set up to release 1.3.0
	SlowNetwork bool `json:"slow_network,omitempty"`

	// Forwarded counts the writes that this member has passed to another one since its start, because
	// its own entries would have delayed the others.
	Forwarded int64 `json:"forwarded,omitempty"`

	// for how many milliseconds this node has lacked a change that another one has; 0 up to release 1.4.0
	LagMS int64 `json:"lag_ms,omitempty"`

	// whether the nodes have the same tree; zero up to release 1.3.0
	Trees TreeStatus `json:"trees,omitzero"`
	// the port of the node's HTTP API; 0 if it has none
	HTTPPort int `json:"http_port,omitempty"`
	// the certificates of the CAs that the node trusts, as PEM; none without TLS, or above 32 KiB
	CAs []string `json:"cas,omitempty"`
	// the nodes that have not finished a rotation, by their addresses
	Rotations map[string]Rotation `json:"rotations,omitempty"`
	// what the client that has asked may do
	Rights Rights `json:"rights,omitempty"`
	// nil if the node has no settings file; 1.3.0 does not send it either
	Settings *SettingsStatus `json:"settings,omitempty"`
	// the members' -fill and -prefer by their addresses, only if they differ; 1.4.0 does not send it either
	Timing map[string]string `json:"timing,omitempty"`
	// Memory is nil if the tree fits into the node's memory. Releases up to 1.8.0 do not send it.
	Memory *MemoryShortage `json:"memory_shortage,omitempty"`
}

// MemoryShortage describes a node whose tree is larger than its memory allows.
type MemoryShortage struct {
	Source string `json:"source"` // the name of the tightest memory limit, such as memory.max
	Bytes  int64  `json:"bytes"`  // the value of that limit at the node's start
	Needed int64  `json:"needed"` // a value at which the tree fits, and can grow by an eighth

	// Raised is true if the limit has risen since the node's start. A restart makes the node use it.
	Raised bool `json:"raised,omitempty"`
	// OthersHaveMore is true if at least half of the members have more memory for the tree, or do not say.
	OthersHaveMore bool `json:"others_have_more,omitempty"`
}

// SettingsStatus compares the files of a node with the settings that it runs with.
type SettingsStatus struct {
	Pending []string `json:"pending,omitempty"` // the names of the settings that a restart would change
	Invalid bool     `json:"invalid,omitempty"` // the node's release could not start with the files
	Unknown bool     `json:"unknown,omitempty"` // it has not read them in time
}

// Rotation says how far a node is in a rotation of the secrets and the CA. It is zero outside of one.
type Rotation struct {
	OldSecrets bool `json:"old_secrets,omitempty"` // it also accepts the previous secrets

	// Only a node that issues its own certificate reports these.
	NextCA bool `json:"next_ca,omitempty"` // it trusts a newer CA than the one that it signs with
	OldCA  bool `json:"old_ca,omitempty"`  // it trusts an older one
}

// Rights says how much a client may do.
type Rights string

// The values of Rights.
const (
	RightsAdmin  Rights = "admin"  // everything
	RightsReader Rights = "reader" // it reads all files, except those of users
	RightsRules  Rights = "rules"  // what the rules of its user allow
)

// CertificateStatus describes the certificate of a node, or of a CA that it depends on.
type CertificateStatus struct {
	Addr    string `json:"addr,omitempty"` // of the node
	Subject string `json:"subject"`
	CA      bool   `json:"ca,omitempty"`

	// Both are zero for a certificate that the node renews itself.
	Due     time.Time `json:"due,omitzero"` // from then on it has to be replaced
	Expires time.Time `json:"expires,omitzero"`
}

// IsDue reports whether the certificate has to be replaced at a time.
func (c CertificateStatus) IsDue(now time.Time) bool { return !c.Due.IsZero() && now.After(c.Due) }

// HasExpired reports whether the certificate is no longer valid at a time.
func (c CertificateStatus) HasExpired(now time.Time) bool {
	return !c.Expires.IsZero() && now.After(c.Expires)
}

// EtcdStatus is the state of the doozer-etcd that a node runs. It starts while it neither serves
// nor has a problem.
type EtcdStatus struct {
	Serves   bool   `json:"serves"`
	URL      string `json:"url,omitempty"`     // at which etcd's clients reach it
	Problem  string `json:"problem,omitempty"` // why it does not serve, or not reliably
	Version  string `json:"version,omitempty"`
	Restarts int64  `json:"restarts"` // how often it has ended, or could not start
}

// RefusesClients reports whether the node has refused a client or a watch in the last five minutes.
func (s *Status) RefusesClients() bool {
	return s.Refused > 0 && s.RefusedMS < (5*time.Minute).Milliseconds()
}

// QuotaStatus is the state of a directory with a quota.
type QuotaStatus struct {
	Dir      string `json:"dir"`
	Bytes    int64  `json:"bytes"`     // the size of everything below it
	MaxBytes int64  `json:"max_bytes"` // the limit; -1 if the file with the quota is invalid
}

// MemberStatus is a member as this node sees it.
type MemberStatus struct {
	ID      string `json:"id"`
	HeardMS int64  `json:"heard_ms"` // since its last message, in milliseconds; -1 if there was none
	Links   int    `json:"links"`    // members with a working connection to it in both directions, itself included
	Suspect bool   `json:"suspect"`  // the others do not wait for it
	Applied int64  `json:"applied"`  // its last reported value

	// Slow says that it is sick: a quorum finds its answers or its journal repeatedly late. Writes
	// at the other members do not wait for it; those of its own clients take longer.
	Slow bool `json:"slow"`

	// how long it usually takes to answer this node, in microseconds; 0 if this node does not
	// measure it: for itself, and as a follower
	AnswerUS int64 `json:"answer_us"`

	// LagMS says for how long it has lacked a change that this node has, in milliseconds. Behind says
	// that it cannot keep up: its lag has been seconds for a while, which distance never causes.
	// Releases up to 1.4.0 send neither.
	LagMS  int64 `json:"lag_ms,omitempty"`
	Behind bool  `json:"behind,omitempty"`
}
