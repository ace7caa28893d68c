package store

import (
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// This file decides how much room a mutation needs, and how much it may take. Only the node that
// accepts a write asks, so releases can differ in these rules.
//
// Ordinary files stop at the limit. Two reserves lie beyond it. In each, a use reaches further than the one
// before it, so a flood for one use leaves room for the next ones. Both begin where the ordinary files end:
// they are also there if these exceed a limit that was lowered.
//
//   - Sessions and notes (see ctl.Described) have the first, because programs need them to restart, and to
//     leave a service directory: see partsFor.
//   - Locks, returning instances and moves have the second, because programs need them to work, and to make
//     room: see lockParts.

// Purpose says what a mutation needs room for.
type Purpose int

// The purposes, from the one that gets the least room to the one that gets the most.
const (
	ForData     Purpose = iota // files outside of /ctl, and their links
	ForLarge                   // files in /ctl that are larger than ordinary ones of their kind
	ForNote                    // notes about paths without an instance, unknown files in /ctl, and those beyond maxList
	ForSession                 // sessions and their leases
	ForInstance                // the health report, drain mark or lock-delay of a program that is running
	purposes

	// forCluster is for writes that are never refused: the cluster cannot run without them, or be
	// repaired. Only nodes and administrators can create files by them, up to maxList.
	forCluster = purposes
)

// The sizes up to which values in /ctl are ordinary.
const (
	maxNote        = 8 << 10
	maxClusterFile = 64 << 10
	maxLease       = 32
	maxDeadline    = 20 // the digits at the beginning of a session's file
)

// A reserve is measured in parts of 1/reserveParts of the limit, each of at least minReservePart bytes.
const (
	reserveParts   = 64
	minReservePart = 32 << 10
)

// partsFor says how many parts of the reserve each purpose may use.
var partsFor = [purposes]int64{ForNote: 1, ForSession: 3, ForInstance: 4}

// How many parts of their reserve the files outside of /ctl may use.
const (
	// newDirParts is for a move that adds only its new directories, as a queue's first result does. It is
	// below lockParts, so that such moves cannot keep locks out.
	newDirParts = 1
	// lockParts is for locks, registrations and other small files of sessions. It is below the parts for
	// sessions, so that programs can restart after a flood of such files.
	lockParts = 2
	// instanceParts is for the file of an instance whose health report or drain mark changes with it.
	instanceParts = 3
	// moveParts is for writes that enlarge a file, and free as much by other files. They seem to need no
	// room. But a concurrent write can delete these files first, or write them again afterwards, and only
	// this bound keeps such races from adding up.
	moveParts = 4
)

// instanceFactor is how many times the size of a directory its reports and marks may take. All its
// instances can be unhealthy and drained at once, and these notes are larger than the instances' files.
const instanceFactor = 4

// Claim is a Charge, with the room that the limit has for it.
type Claim struct {
	Charge
	For  Purpose
	Room int64 // how many more bytes fit for this purpose; negative if there are too many already
	// PerNode is the further room for each other node that accepts writes. Their concurrent writes can
	// exceed the limit, and must not use up the reserve.
	PerNode int64
}

// Claims returns the room that a mutation needs in the newest tree. Under each limit, it has at most one
// claim for data, and one for other files. A mutation that enlarges no file has none.
//
// The claims hold only if the mutation is applied next. MostGrowth holds in any case.
func (s *Store) Claims(mutation []byte) (claims []Claim) {
	var few [8]growth
	v := s.View()
	grows, deleted := v.growths(few[:0], decodeMutation(mutation))
	if !slices.ContainsFunc(grows, func(g growth) bool { return g.more > 0 }) {
		return nil
	}
	claims = v.appendClaims(nil, s.wholeLimit(v.st), grows, deleted)
	for l := range v.st.tree.countedQuotas {
		claims = v.appendClaims(claims, l, grows, deleted)
	}
	return claims
}

// purposeInCtl returns the purpose of a file in /ctl whose value and excess metadata have the given size.
func (v View) purposeInCtl(path string, size int) Purpose {
	described, isNote := ctl.Described(path)
	file := ctl.Linked(path)
	top, _ := ctl.CutTop(file)
	switch {
	case described != "" && !isNote:
		return ForData
	case top == ctl.Sessions && file != path && size <= maxLease && v.versionOf(file).isFile():
		if v.versionOf(path).isFile() {
			return forCluster // a client adapts its lock-delay to each change of the cluster's lease
		}
		return ForInstance
	case top == ctl.Sessions:
		return ForSession
	case isNote && size > maxNote:
		return ForLarge
	case isNote && top != ctl.Deletions && v.hasInstance(described):
		return ForInstance
	case isNote && top == ctl.Unhealthy && v.versionOf(ctl.Drained+described).isFile(): // a drained instance restarts
		return ForInstance
	case isNote:
		return ForNote
	case (top == ctl.Services || top == ctl.Founders) && size <= maxNote: // the nodes of other clusters
		return ForInstance
	case ctl.IsMembersFile(file), size <= maxClusterFile && ctl.IsKnown(file) && !v.isCrowded(path, size):
		return forCluster
	case size > maxNote:
		return ForLarge
	case ctl.IsKnown(file) && v.versionOf(path).isFile(): // an existing report can be updated even in a crowded directory
		return ForInstance
	}
	return ForNote
}

// maxList is how large one of the cluster's lists, such as ctl.Backups, can get regardless of all limits:
// about 2,000 ordinary files. A file passes if the list would fit with all files as large as this one. With
// files of falling sizes, a list can so reach 1 + ln(maxClusterFile/EntryWeight), or 7, times this size.
const maxList = 1 << 20

// isCrowded reports whether a known file of /ctl with the given size would exceed maxList. The number of
// users has a limit of its own.
func (v View) isCrowded(path string, size int) bool {
	file := ctl.Linked(path)
	list := ctl.ListOf(file)
	if list == "" || list == ctl.Users {
		return false
	}
	files := v.countFiles(Range{Dir: strings.TrimSuffix(path, file) + list})
	return int64(files)*int64(nameCount(path)*(EntryWeight+len(path))+size) > maxList // each name can be a directory
}

// hasInstance reports whether a program can have registered as path: that file exists, or its health
// report belongs to a session.
func (v View) hasInstance(path string) bool {
	return v.versionOf(path).isFile() ||
		v.versionOf(ctl.Unhealthy+path).isFile() && v.versionOf(ctl.Links+ctl.Unhealthy+path).isFile()
}

// demand is the sum of the growths under one limit.
type demand struct {
	data         int64 // the change in the weight of data; negative if it shrinks
	newDirs      int64 // the part of data that is the weight of new directories
	enlargesData bool  // a file or directory of data grows, or is new
	deletesData  bool
	parts        int64 // how many parts of the reserve the data may use

	// other is the growth of the other files, which is not offset by those that shrink: the same deletion
	// could pay for any number of concurrent writes. purpose is the one with the least room among them.
	other, otherFreed int64
	purpose           Purpose
}

// demandUnder adds up the growths that the quota of dir limits.
func demandUnder(dir string, grows []growth) demand {
	d := demand{purpose: purposes}
	var joinsSession, describesInstance bool
	for _, g := range grows {
		if !isLimitedBy(dir, g.path, g.described) {
			continue
		}
		joinsSession, describesInstance = joinsSession || g.joinsSession(), describesInstance || g.describesInstance()
		switch {
		case g.purpose == ForData:
			d.data += g.more
			if g.isDir {
				d.newDirs += g.more
			}
			d.enlargesData, d.deletesData = d.enlargesData || g.more > 0, d.deletesData || g.isDeletion
		case g.more > 0:
			d.other, d.purpose = d.other+g.more, min(d.purpose, g.purpose)
		default:
			d.otherFreed -= g.more
		}
	}
	if describesInstance {
		d.parts = instanceParts
	} else if joinsSession && d.data <= maxNote {
		d.parts = lockParts
	}
	return d
}

// appendClaims appends to list the claims of a mutation under a limit.
func (v View) appendClaims(list []Claim, l limit, grows []growth, deleted []Range) []Claim {
	if l.Max == NoBound {
		return list
	}
	d := demandUnder(l.Dir, grows)
	if d.data > 0 && (d.deletesData || len(deleted) > 0) {
		d.data -= v.alsoFreed(l.Dir, grows, deleted, d.data)
	}
	if d.enlargesData {
		list = append(list, l.claimData(d))
	}
	if d.other > 0 {
		list = append(list, Claim{Charge: Charge{l.Quota, d.other}, For: d.purpose, Room: l.roomFor(d.purpose)})
	}
	return list
}

// claimData returns the claim of a demand that enlarges data.
func (l limit) claimData(d demand) Claim {
	c := Claim{Charge: Charge{l.Quota, max(d.data, 0)}, For: ForData}
	if d.data <= 0 {
		d.parts = moveParts
	} else if d.data <= min(d.newDirs, maxNote) {
		d.parts = max(d.parts, newDirParts)
	}
	l.Used, l.overhead = l.Used-d.otherFreed, l.overhead-d.otherFreed
	switch {
	case d.parts > 0:
		c.Room = min(l.base-l.level(), NoBound/2) + d.parts*ReservePart(l.Max)
		c.PerNode = 2*minReservePart + min(l.largestWrite, 2*MaxValue)
		if d.parts == lockParts && l.Dir == "/" && l.base == l.Max {
			c.Room -= l.Used - l.level() // if sessions have taken the last room, locks leave them a part
		}
	case d.otherFreed > 0 && (l.Dir != "/" || d.data <= d.otherFreed):
		c.Room = l.Max - l.level() // a file replaces a note, and the notes of other files must not keep it out
	default:
		c.Room = l.Max - l.Used
	}
	return c
}

// level returns the size under the limit, without the sessions and notes that fit into their reserve.
func (l limit) level() int64 {
	if l.Dir != "/" {
		return l.Used - l.overhead
	}
	return l.Used - min(l.overhead, partsFor[ForInstance]*ReservePart(l.Max))
}

// roomFor returns how many more bytes fit under the limit for a purpose.
func (l limit) roomFor(purpose Purpose) int64 {
	if purpose <= ForLarge {
		return l.Max - l.Used
	}
	most := min(l.Max, NoBound/(2*instanceFactor)) // so that no sum overflows
	data := l.Used - l.overhead
	room := max(most-data, 0)
	if purpose == ForInstance && l.Dir != "/" {
		room = instanceFactor * max(most, data)
	}
	return room + partsFor[purpose]*ReservePart(most) - l.overhead
}

// ReservePart returns the unit of the reserve that lies beyond a limit.
func ReservePart(limit int64) int64 { return max(limit/reserveParts, minReservePart) }

// RoomToLeave returns how much of the room for sessions a new session has to leave under a limit, if the
// sessions of its user have the given size. So a program that leaks sessions is refused before the others,
// at about 93 % of an otherwise empty store. Once its sessions take an eighth of the store, it stops at
// least one part below the limit: other programs also need room for their files.
func RoomToLeave(sessions, limit int64) int64 {
	return max(sessions/8, min(sessions/2, (partsFor[ForSession]+1)*ReservePart(limit)))
}

// Overhead returns the size of the files in /ctl of the newest tree, without the links of other files.
func (s *Store) Overhead() int64 { return s.now.Load().tree.overhead }
