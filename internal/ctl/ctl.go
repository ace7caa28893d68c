// Package ctl has the paths of all files below /ctl, which a cluster uses for its own data. It also
// reads the files by which nodes register. doc/data-model.md explains those that people use.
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
	Name   = Dir + "/name"   // the cluster's name
	ID     = Dir + "/id"     // its id
	Origin = Dir + "/origin" // of a restored cluster: the id of the original, and the last revision that was restored
	// the latest recoveries in a row that have lost no acknowledged write: see Lossless
	Continues = Dir + "/continues"
	// how long a session lives after its last renewal. With journals, it becomes longer when that
	// is on disk
	Lease = Dir + "/lease"
	// the leases that a session can still have, each with the revision at which it ended: see
	// package leases
	LeaseHistory = Dir + "/lease-history"
	// how long the cluster has served since some revisions, for the lifetimes of files: see package
	// served
	Served = Dir + "/served"
	// the format of mutations that all nodes know, and the next one while that is prepared: see
	// FormatNumbers
	Format = Dir + "/format"
	Err    = Dir + "/err" // why the latest failed write failed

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
	// Links/<path>: the session that the ephemeral file /<path> belongs to, or its lifetime: see
	// ParseLifetime
	Links    = Dir + "/link"
	Quotas   = Dir + "/quota"  // Quotas/<dir>: how many bytes all files below /<dir> may count
	Backups  = Dir + "/backup" // Backups/<name>: the revision up to which a backup is on disk
	Services = Dir + "/ns"     // Services/<cluster>/<id>: in a name service, the address of a node of another cluster
	Founders = Dir + "/boot"   // Founders/<cluster>: in a name service, the id of the node that began another cluster
	// Users/<name>: what a user may do, and how it proves who it is; only administrators see it
	Users = Dir + "/user"
)

// LossSuffix follows the path of a backup's report in the file by which it reports lost writes: a
// proto.Loss, as JSON.
const LossSuffix = ".loss"

// GroupMark begins the names of groups in Users. A group has rules for the users that name it.
const GroupMark = "@"

// Deletions is the directory of the files that DeletionMark returns.
const Deletions = Dir + "/deleted" // Deletions/<dir>/-: see DeletionMark

// DeletionMark returns the file whose revision is that of the latest deletion of a file in a
// directory. The store sets it with each deletion, if it exists. So nodes without the history know
// that revision, too.
func DeletionMark(dir string) string { return Deletions + strings.TrimSuffix(dir, "/") + "/-" }

// DeletedKeys returns the file in which doozer-etcd notes which keys of a directory were deleted.
// It is not below Deletions, because a restore must not copy its revisions.
func DeletedKeys(dir string) string { return Dir + "/deleted-keys" + dir + "/-" }

// NoDeletion is the value with which to create the DeletionMark of a directory that has had no
// files yet. Until the store sets the mark, its revision then means nothing.
const NoDeletion = "none"

// Unhealthy is the directory for health checks. Unhealthy/<path> says why the service that
// registers as /<path> is not listed there.
const Unhealthy = Dir + "/unhealthy"

// Drained is the directory of the marks that take instances out of rotation. Drained/<path> has the
// operator's reason why the service that registers as /<path> shall not be listed there.
const Drained = Dir + "/drained"

// Unconfirmed is a directory of reports, which an operator deletes. Unconfirmed/<id> has the address
// of a node that gave up a differing tree, though no majority of the members was against it.
const Unconfirmed = Dir + "/unconfirmed"

// Roll is the directory of the lock that "doozerd roll" holds.
const Roll = Dir + "/roll"

// Files about recovery.
const (
	Recovery = Dir + "/recovery" // the directory

	// Journals has the ids of the members' journals, separated by spaces. While the members change,
	// a second line lists the next ones. Without this file, recovery is off.
	Journals = Recovery + "/journals"

	// Durable is the mode of writes: see DurableOn. While recovery is on, it cannot be deleted.
	Durable = Recovery + "/durable"

	// Begun has the id of the first cluster, that of the latest one which served clients, and the
	// revision at which that one began.
	Begun = Recovery + "/begun"

	// Lost has a line for each recovery, with two revisions. Clients may remember revisions in
	// between that no node has.
	Lost = Recovery + "/lost"

	// Restored is Origin as the latest restore has written it. Recoveries replace Origin, and keep
	// this file.
	Restored = Recovery + "/restored"

	// RestoredTime is the time of the revision in Restored, in RFC 3339, if the saved data had one.
	RestoredTime = Recovery + "/restored-time"

	// Line has the forks that lead to this cluster: see Fork.
	Line = Recovery + "/line"

	// Digest identifies the files of the latest restore, if that has only written a journal.
	Digest = Recovery + "/digest"

	// Claimed stops a cluster of one until an operator decides: see Claim.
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

	// AllLocks is equal to Origin if the recovered tree has all locks in which clients believe.
	AllLocks = Recovery + "/locks"

	// OldMaxBytes is the limit of the tree before the latest recovery, which has deleted the members'
	// entries MaxBytes. It counts only if it is newer than ID.
	OldMaxBytes = Recovery + "/max-bytes"

	// UsualLease has the content of Lease while a command has made that longer: see package longlease.
	UsualLease = Recovery + "/usual-lease"

	// Planned is an empty file that marks a planned outage. While it exists, the members keep each
	// session with a lease of its own for at least OutageLease: see package longlease.
	Planned = Recovery + "/planned"

	// Saved is a directory. Saved/<journal> has the SavedReport of a journal.
	Saved = Recovery + "/saved"

	// NewJournals is a directory of reports, which an operator deletes. NewJournals/<journal> has the
	// id of the journal that a member had before it returned with this one. Recoveries keep them.
	NewJournals = Recovery + "/new"
)

// NewJournalFile returns the path of the report about a journal in NewJournals.
func NewJournalFile(journal string) string { return NewJournals + "/" + journal }

// The values of Durable. Without the file, the cluster is in the fast mode.
const (
	// the durable mode: all writes are answered when they are on disk, and reads show only these
	DurableOn     = "true"
	DurableOff    = "false"     // the fast mode, as soon as this value is on disk
	DurableOffNow = "false now" // the fast mode at once, for clusters whose journals cannot write
)

// FormatDurable returns the content of Durable for a mode that counts as soon as it is on disk.
func FormatDurable(on bool) []byte {
	if on {
		return []byte(DurableOn)
	}
	return []byte(DurableOff)
}

// IsMembersFile reports whether only the members write a file: at this path, or in a directory of
// that name.
func IsMembersFile(path string) bool {
	return slices.ContainsFunc([]string{
		ID, Origin, Continues, LeaseHistory, Served, Journals, Begun, Lost, Last, AllLocks, Ended, Line, Digest, Claimed,
		Inherited, Above, OldMaxBytes,
	}, func(file string) bool {
		return strings.HasPrefix(path, file) && (len(path) == len(file) || path[len(file)] == '/')
	})
}

// The entries in a node's directory.
const (
	Addr     = "addr"      // where it listens
	Hostname = "hostname"  // its machine's name
	Version  = "version"   // its program's version
	Applied  = "applied"   // the revision that it had applied at its last pulse
	Writable = "writable"  // "true" while it is a member that takes writes itself
	Leaving  = "leaving"   // "true" once it hands over its work, and ends
	MaxBytes = "max-bytes" // its limit for the size of the tree
	Room     = "room"      // the size of the largest tree that fits into its memory, if it knows its memory
	Timing   = "timing"    // its -fill and -prefer, as flags
	Journal  = "journal"   // the id of the journal next to it, from which it can recover the tree
	Knows    = "format"    // the highest format of mutations that it knows
	Locks    = "locks"     // DurableLocks, if it is next to a journal, and grants and releases locks only on disk
	Reads    = "reads"     // NewestReads, if its reads in the durable mode wait for the disks, and show no older state
)

// Certificates is the entry in which a node with TLS says when its certificate and its CAs expire,
// as JSON.
const Certificates = "certificates"

// FullAddr is an entry that only members of version 1.1.0 write, when they are stopped. It has the
// address, while Addr has the host alone for a moment. Their journals can end at that moment.
const FullAddr = "full-addr"

// WholeAddr returns the address of a node from its entries Addr and FullAddr.
func WholeAddr(addr, full string) string {
	if port := strings.LastIndexByte(full, ':'); port > 0 && addr == strings.Trim(full[:port], "[]") {
		return full
	}
	return addr
}

// DurableLocks is the value of Locks.
const DurableLocks = "durable"

// NewestReads is the value of Reads.
const NewestReads = "newest"

// nextFormat stands between the two numbers in Format.
const nextFormat = " next "

// FormatNumbers returns the numbers in a content of Format: the format of mutations that can be
// used, and the highest one that all nodes have to know. Any other text stands for 0.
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

// NoAddr is the address of a member that has not returned since a recovery, if the older tree does
// not have its address.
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
		n.Applied, _ = strconv.ParseInt(value, 10, 64) // 0 if it is no number
	case Writable:
		n.Writable = value == "true"
	case Leaving:
		n.Leaving = value == "true"
	}
}
