// Package ctl has the paths of all files below /ctl, which a cluster uses for its own data, and parses
// and formats their contents. doc/reference.md explains the files that people use.
//
// A recovery restarts a cluster from its members' journals after an outage, and a restore starts one
// from a backup or a snapshot. Both create a cluster with a new id, which descends from the earlier one.
// The journal group is the set of the members' journals; there are two groups while the members change.
// An entry of a node is a file /ctl/node/<id>/<entry>. A mutation is an encoded write, and its format is
// the version of that encoding.
package ctl

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// Dir is the directory that the cluster keeps for itself.
const Dir = "/ctl"

// Files about the cluster.
const (
	Name = Dir + "/name" // the cluster's name
	ID   = Dir + "/id"   // the cluster's id
	// Origin has, after a recovery or a restore, the id of the earlier cluster and its last kept
	// revision.
	Origin = Dir + "/origin"
	// Continues lists the latest consecutive recoveries that have lost no acknowledged write: see
	// Lossless.
	Continues = Dir + "/continues"
	// Lease says how long a session lives after its last renewal. With journals, a longer value takes
	// effect only once it is on disk.
	Lease = Dir + "/lease"
	// LeaseHistory lists the earlier values of Lease that can still apply to a session, each with the
	// revision at which it was replaced: see package leases.
	LeaseHistory = Dir + "/lease-history"
	// Served records how long the cluster has been serving since certain revisions. TTLs are measured by
	// it: see package servingtime.
	Served = Dir + "/served"
	// Format has the mutation format that all nodes support, and the next format if the cluster
	// has announced one: see FormatNumbers.
	Format = Dir + "/format"
	Err    = Dir + "/err" // why the latest failed write failed

	// HadUsers is an empty file that is written with the first user, and outlasts the last one. It keeps
	// reads closed: see rights.ClosesReads. Only an administrator deletes it.
	HadUsers = Dir + "/had-users"

	// RaisedMaxBytes is the latest limit of the tree that a node has raised above its default. Unlike
	// the node's entry MaxBytes, this file remains when the node leaves.
	RaisedMaxBytes = Dir + "/raised-max-bytes"
)

// Directories. Each comment says what a file in the directory stands for.
const (
	Slots    = Dir + "/cal"  // Slots/<slot>: the id of the member that has this slot; see IsFree
	Nodes    = Dir + "/node" // Nodes/<id>/<entry>: what a node says about itself; see Node
	Sessions = Dir + "/sess" // Sessions/<session>: a live session
	Ended    = Dir + "/gone" // Ended/<session>: an ended session whose files are not all deleted yet
	// Links/<path>: the session that the ephemeral file /<path> belongs to, or the file's TTL: see
	// ParseLifetime
	Links    = Dir + "/link"
	Quotas   = Dir + "/quota"  // Quotas/<dir>: the size limit in bytes for all files below /<dir>
	Backups  = Dir + "/backup" // Backups/<name>: the revision up to which a backup is on disk
	Services = Dir + "/ns"     // Services/<cluster>/<id>: in a name service, the address of a node of another cluster
	Founders = Dir + "/boot"   // Founders/<cluster>: in a name service, the id of the node that began another cluster
	// Users/<name>: what a user may do, and how it proves who it is; only administrators see it
	Users = Dir + "/user"
)

// LossSuffix is appended to Backups/<name> to name the file in which that backup reports lost writes.
// The content is a proto.Loss, as JSON.
const LossSuffix = ".loss"

// GroupMark is the prefix of group names in Users. A group's rules apply to each user whose file lists
// the group.
const GroupMark = "@"

// Deletions is the directory of the files that DeletionMark returns.
const Deletions = Dir + "/deleted" // Deletions/<dir>/-: see DeletionMark

// DeletionMark returns the path of the file whose revision is that of the latest deletion in dir. If
// this mark exists, the store rewrites it with each deletion. So even nodes without the history know
// that revision.
func DeletionMark(dir string) string { return Deletions + strings.TrimSuffix(dir, "/") + "/-" }

// DeletedKeys returns the file in which doozer-etcd notes which keys of a directory were deleted.
// It is not below Deletions, because a restore must not copy its revisions.
func DeletedKeys(dir string) string { return deletedKeys + dir + "/-" }

const deletedKeys = Dir + "/deleted-keys"

// NoDeletion is the initial value of the DeletionMark of a directory that has never had files. While the
// mark has this value, its revision does not stand for a deletion.
const NoDeletion = "none"

// Unhealthy is the directory for health checks. Unhealthy/<path> says why the service that registers as
// /<path> is left out of its service directory.
const Unhealthy = Dir + "/unhealthy"

// Drained is the directory of the marks that take instances out of rotation. Drained/<path> has the
// operator's reason why the service that registers as /<path> is to be left out of its service
// directory.
const Drained = Dir + "/drained"

// Unconfirmed is a directory of reports, which an operator deletes. Unconfirmed/<id> has the address of
// a node that discarded its tree because the tree differed from other nodes' trees, although no quorum
// had confirmed that it was wrong.
const Unconfirmed = Dir + "/unconfirmed"

// Roll is the directory of the lock that "doozerd roll" holds.
const Roll = Dir + "/roll"

// Files about recovery.
const (
	Recovery = Dir + "/recovery" // the directory of the following files

	// Journals has the ids of the members' journals, separated by spaces. While the members change,
	// a second line lists the next ones. Without this file, recovery is off.
	Journals = Recovery + "/journals"

	// Durable is the mode of writes: see DurableOn. While recovery is on, it cannot be deleted.
	Durable = Recovery + "/durable"

	// Begun has the founding record: the id of the first cluster, the id of its latest descendant, and
	// the revision at which that descendant began. See Founding.
	Begun = Recovery + "/begun"

	// Lost has a line for each recovery, with two revisions. The revisions between the two were lost:
	// clients may remember them, but no node has them.
	Lost = Recovery + "/lost"

	// Restored has the content that the latest restore wrote to Origin. Recoveries replace Origin, but
	// keep this file.
	Restored = Recovery + "/restored"

	// RestoredTime is the time of the revision in Restored, in RFC 3339, if the saved data had one.
	RestoredTime = Recovery + "/restored-time"

	// Line has this cluster's lineage: the recoveries and restores that led to it. See Fork.
	Line = Recovery + "/line"

	// Digest identifies the data of the latest restore, if that restore only wrote a journal, and left
	// the cluster unstarted.
	Digest = Recovery + "/digest"

	// Claimed stops a single-member cluster until an operator decides, because another cluster lists the
	// same member: see Claim.
	Claimed = Recovery + "/claimed"

	// Above has the highest revision that the other side of a split brain is known to have used.
	// Recoveries begin above it, and keep this file.
	Above = Recovery + "/above"

	// Inherited says which revisions the latest restore has kept: see Inheritance. Recoveries keep
	// this file.
	Inherited = Recovery + "/inherited"

	// Last is the latest recovery, as JSON: when it happened, its sources, and the last revision
	// that was recovered.
	Last = Recovery + "/last"

	// AllLocks lets a recovered cluster grant locks as soon as it serves clients, because its tree has
	// every lock that a client believes it holds. The file is valid only if it has the same content as
	// Origin.
	AllLocks = Recovery + "/locks"

	// OldMaxBytes has the tree's size limit from before the latest recovery, which deleted the members'
	// MaxBytes entries. It applies only if the present cluster has written it, that is, if its revision
	// is above that of /ctl/id.
	OldMaxBytes = Recovery + "/max-bytes"

	// UsualLease saves the normal content of Lease while a command has temporarily lengthened the lease:
	// see package longlease.
	UsualLease = Recovery + "/usual-lease"

	// Planned is an empty file that marks a planned outage. While it exists, the members keep each
	// session with a lease of its own for at least OutageLease: see package longlease.
	Planned = Recovery + "/planned"

	// Saved is a directory. Saved/<journal> has the SavedReport of a journal.
	Saved = Recovery + "/saved"

	// NewJournals is a directory of reports, which an operator deletes. NewJournals/<journal> has the id
	// of the journal that a member had before it returned with <journal>. Recoveries keep these reports.
	NewJournals = Recovery + "/new"
)

// NewJournalFile returns the path of the report about a journal in NewJournals.
func NewJournalFile(journal string) string { return NewJournals + "/" + journal }

// The values of Durable. Without the file, the cluster is in the fast mode.
const (
	// DurableOn selects the durable mode: writes are answered once they are on disk, and reads show only
	// such writes.
	DurableOn     = "true"
	DurableOff    = "false"     // the fast mode, as soon as this value is on disk
	DurableOffNow = "false now" // the fast mode at once, for clusters whose journals cannot write
)

// FormatDurable returns the content of the file Durable: DurableOn if on is true, and otherwise
// DurableOff.
func FormatDurable(on bool) []byte {
	if on {
		return []byte(DurableOn)
	}
	return []byte(DurableOff)
}

// IsMembersFile reports whether path is at or below one of the paths that only the members may write.
func IsMembersFile(path string) bool {
	return slices.ContainsFunc([]string{
		ID, Origin, Continues, LeaseHistory, Served, Journals, Begun, Lost, Last, AllLocks, Ended, Line, Digest, Claimed,
		Inherited, Above, OldMaxBytes, LastingID,
	}, func(file string) bool {
		return strings.HasPrefix(path, file) && (len(path) == len(file) || path[len(file)] == '/')
	})
}

// The entries in a node's directory.
const (
	Addr     = "addr"      // the node's address
	Hostname = "hostname"  // the name of the node's machine
	Version  = "version"   // the node's doozerd version
	Applied  = "applied"   // the revision that the node had applied at its last pulse
	Writable = "writable"  // "true" while the node is a member that takes writes itself
	Leaving  = "leaving"   // "true" once the node begins a graceful shutdown
	MaxBytes = "max-bytes" // the node's limit for the size of the tree
	Room     = "room"      // the size of the largest tree that fits into the node's memory, if known
	Timing   = "timing"    // the node's -fill and -prefer, written as flags
	Journal  = "journal"   // the id of the node's journal, from which it can recover the tree
	Knows    = "format"    // the highest mutation format that the node supports
	// UserFormat is the highest format of users' files that the node reads: see rights.FileFormat.
	UserFormat = "user-format"
	// Locks is DurableLocks if the node has a journal, and grants or releases a lock only once that
	// change is on disk. A recovery reads it in the stored tree.
	Locks = "locks"
)

// Certificates is the entry in which a node with TLS says when its certificate and its CAs expire,
// as JSON.
const Certificates = "certificates"

// FullAddr is an entry in trees of release 1.1.0, whose members briefly reduced Addr to the host while
// they shut down, and kept host and port in FullAddr. A journal can end in that state, so readers need
// WholeAddr.
const FullAddr = "full-addr"

// WholeAddr returns the address of a node from its entries Addr and FullAddr.
func WholeAddr(addr, full string) string {
	if port := strings.LastIndexByte(full, ':'); port > 0 && addr == strings.Trim(full[:port], "[]") {
		return full
	}
	return addr
}

// DurableLocks is what a node writes to its entry Locks if it has a journal, and grants or releases a
// lock only once that change is on disk.
const DurableLocks = "durable"

// nextFormat stands between the two numbers in Format.
const nextFormat = " next "

// FormatNumbers parses the content of the file Format, such as "1" or "1 next 2". now is the mutation
// format that can be used, and next is the highest format that all nodes have to know. An invalid text
// gives format 0.
func FormatNumbers(text string) (now, next int) {
	first, second, preparing := strings.Cut(text, nextFormat)
	now, err := strconv.Atoi(first)
	if err != nil || now < 0 {
		return 0, 0
	}
	if next = now; preparing {
		next, _ = strconv.Atoi(second)
	}
	return now, max(now, next)
}

// FormatText is the inverse of FormatNumbers.
func FormatText(now, next int) string {
	if now == next {
		return strconv.Itoa(now)
	}
	return strconv.Itoa(now) + nextFormat + strconv.Itoa(next)
}

// Contains reports whether path is Dir or lies below it.
func Contains(path string) bool {
	return strings.HasPrefix(path, Dir) && (len(path) == len(Dir) || path[len(Dir)] == '/')
}

// CutTop splits a path below Dir after its first name there, as in "/ctl/node" and "<id>/addr".
func CutTop(path string) (top, rest string) {
	if i := strings.IndexByte(path[min(len(Dir)+1, len(path)):], '/'); i >= 0 {
		end := len(Dir) + 1 + i
		return path[:end], path[end+1:]
	}
	return path, ""
}

// SlotFile returns the path of a slot.
func SlotFile(slot string) string { return Slots + "/" + slot }

// NodeFile returns the path of an entry of a node.
func NodeFile(id, entry string) string { return Nodes + "/" + id + "/" + entry }

// CutNodeFile returns the node's id and the entry of a path that NodeFile made.
func CutNodeFile(path string) (id, entry string) {
	id, entry, _ = strings.Cut(strings.TrimPrefix(path, Nodes+"/"), "/")
	return id, entry
}

// IsFree reports whether a slot with this value is free: it is empty, or blank as "echo | doozer
// set" writes it.
func IsFree(slot []byte) bool { return len(bytes.TrimSpace(slot)) == 0 }

// NoAddr is the placeholder address of a member that has not returned since a recovery, if the tree from
// before the recovery does not have its address.
const NoAddr = "0.0.0.0:0"

// UnknownAddr is what people see in place of NoAddr.
const UnknownAddr = "unknown"

// Node holds the values of a node's entries.
type Node struct {
	Addr, Hostname, Version string
	Applied                 int64
	Writable, Leaving       bool
}

// Set stores the value of an entry. It ignores entries for which Node has no field. Addr has to
// come before FullAddr, as in a listing.
func (n *Node) Set(entry, value string) {
	switch entry {
	case Addr:
		if n.Addr = value; value == NoAddr {
			n.Addr = UnknownAddr
		}
	case FullAddr:
		n.Addr = WholeAddr(n.Addr, value)
	case Hostname:
		n.Hostname = value
	case Version:
		n.Version = value
	case Applied:
		n.Applied, _ = strconv.ParseInt(value, 10, 64) // 0 if value is not a number
	case Writable:
		n.Writable = value == "true"
	case Leaving:
		n.Leaving = value == "true"
	}
}
