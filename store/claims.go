package store

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// This file decides how much room a mutation needs, and how much it may take. Only the node that
// accepts a write asks, so releases can differ in these rules.
//
// Ordinary files stop at the limit. Sessions and notes (see ctl.Described) may also use a reserve,
// because programs need them to restart, and to leave a service directory. Each purpose reaches further
// than the one before it, so a flood for one purpose leaves room for the next ones. The reserve begins
// where the ordinary files end: it is also there if these exceed a limit that was lowered. Locks may use
// the reserve only if sessions or notes have taken their room: see roomForLocks.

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

// lockParts is how many parts of the reserve locks may use. A user who leaks sessions into a full store
// stops there, and the last part remains for the sessions of other users: see RoomToLeave.
const lockParts = 2

// instanceFactor is how many times the size of a directory its reports and marks may take. All its
// instances can be unhealthy and drained at once, and these notes are larger than the instances' files.
const instanceFactor = 4

// Claim is a Charge, with the room that the limit has for it.
type Claim struct {
	Charge
	For  Purpose
	Room int64 // how many more bytes fit for this purpose; negative if there are too many already
}

// Claims returns what a mutation adds to the newest tree, for each limit under which it needs room. New
// parent directories add nothing, though they are part of the usage once they exist.
func (s *Store) Claims(mutation []byte) (claims []Claim) {
	var few [8]growth
	v := s.View()
	grows, deleted := v.fileGrowths(few[:0], decodeMutation(mutation))
	if !slices.ContainsFunc(grows, func(g growth) bool { return g.more > 0 || g.excess > 0 }) {
		return nil
	}
	claims = v.appendClaim(nil, limit{s.wholeQuota(v.st), v.st.tree.overhead, true}, grows, deleted)
	for l := range v.st.tree.countedQuotas {
		claims = v.appendClaim(claims, l, grows, deleted)
	}
	return claims
}

// growth is the change in the size of a file.
type growth struct {
	path      string
	described string // the path that the file is about, if it is a link or a note
	purpose   Purpose
	more      int64  // negative if the file shrinks
	excess    int64  // the change in the file's excess metadata: see ExcessOf
	owner     []byte // the new value of a link: a session's name, or a TTL
}

// countsFor reports whether the quota of dir limits the file.
func (g *growth) countsFor(dir string) bool {
	return dir == "/" || isBelow(g.described, dir) || isBelow(g.path, dir) && !ctl.Contains(dir)
}

// fileGrowths appends to list the growth of each file that a mutation sets or deletes, and of the links
// that the store deletes with them. It also returns the ranges that the mutation deletes.
func (v View) fileGrowths(list []growth, d decoded) (_ []growth, deleted []Range) {
	if d.err != nil {
		return nil, nil // an invalid mutation fails, and so adds nothing
	}

	ops := d.ops()
	for _, o := range ops {
		switch kind := o.rec.kind(); kind {
		case kindCheck, kindCompare, kindCompareRange:
			continue
		case kindDelRange:
			if step, ok := o.toStep(); ok {
				deleted = append(deleted, step.Range())
			}
			continue
		case kindSet, kindDel:
		default:
			panic(fmt.Sprintf("store: the growth by a record of kind %d is unknown", kind))
		}

		old := v.versionOf(o.path)
		list = v.appendGrowth(list, o.path, old, o.rec)
		if old.isFile() && (o.rec.kind() == kindDel || o.rec.isPersistent()) {
			list = v.appendFreedLink(list, o.path, ops)
		}
	}
	return list, deleted
}

// appendFreedLink appends the deletion of the link of the file at path, unless one of ops changes that
// link.
func (v View) appendFreedLink(list []growth, path string, ops []op) []growth {
	if !v.versionOf(ctl.Links).isDir() {
		return list
	}
	old := v.versionOf(ctl.Links + path)
	if !old.isFile() {
		return list
	}
	link := old.record().path()
	if slices.ContainsFunc(ops, func(o op) bool { return o.path == link && o.rec.changesFile() }) {
		return list
	}
	return v.appendGrowth(list, link, old, nil)
}

// appendGrowth appends the growth of a file that has the version old, and gets the record rec. A nil
// record deletes the file.
func (v View) appendGrowth(list []growth, path string, old *version, rec record) []growth {
	g := growth{path: path}
	var before, value []byte
	if rec != nil && rec.kind() == kindSet {
		value = rec.value()
		g.more, g.excess = int64(EntryWeight+len(path)+len(value)), ExcessOf(rec.fields())
	}
	size := len(value) + int(g.excess)
	if old.isFile() {
		before = old.record().value()
		g.more, g.excess = g.more-old.weight(), g.excess-old.excess()
	}
	if (g.more != 0 || g.excess != 0) && ctl.Contains(path) {
		g.described, _ = ctl.Described(path)
		if old.isFile() && IsSession(path) && g.excess <= 0 && keepsLabel(before, value) {
			return list // a renewal is never refused
		}
		if g.purpose = v.purposeInCtl(path, size); g.purpose == forCluster {
			return list
		} else if g.purpose == ForData {
			g.owner = value
		}
	}
	return append(list, g)
}

// keepsLabel reports whether a session's file grows at most by the digits of a longer deadline.
func keepsLabel(before, after []byte) bool {
	_, label, _ := strings.Cut(asString(before), " ")
	deadline, newLabel, _ := strings.Cut(asString(after), " ")
	return len(after) > len(before) && len(deadline) <= maxDeadline && len(newLabel) <= len(label)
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

// appendClaim appends to list what a mutation adds under a limit, if it adds something.
func (v View) appendClaim(list []Claim, l limit, grows []growth, deleted []Range) []Claim {
	if l.Max == NoBound {
		return list
	}
	var adds [purposes]int64
	var total int64
	for i := range grows {
		if g := &grows[i]; g.countsFor(l.Dir) {
			more := l.sizeOf(g.more, g.excess)
			adds[g.purpose] += more
			total += more
		}
	}
	if needed := max(total, adds[ForData]); needed > 0 && len(deleted) > 0 {
		freed := v.freedBelow(l, deleted, grows, needed)
		adds[ForData], total = adds[ForData]-freed, total-freed
	}

	switch data := adds[ForData]; {
	case data > max(total, 0) && (l.Dir != "/" || total <= 0):
		// Files replace notes, as when an instance is healthy again. The marks of other instances must not
		// keep it out, and the reserve must not turn into room for files.
		return append(list, Claim{Charge{l.Quota, data}, ForData, l.Max - (l.Used - l.overhead)})
	case total <= 0:
		return list
	}
	purpose := Purpose(slices.IndexFunc(adds[:], func(n int64) bool { return n > 0 }))
	room := l.roomFor(purpose)
	if l.Dir == "/" && adds[ForData] == total && total <= maxNote && slices.ContainsFunc(grows, growth.joinsSession) {
		room = l.roomForLocks()
	}
	return append(list, Claim{Charge{l.Quota, total}, purpose, room})
}

// sizeOf returns how much a weight and excess metadata count towards the limit.
func (l limit) sizeOf(weight, excess int64) int64 {
	if l.isTree {
		return weight + excess
	}
	return weight
}

// joinsSession reports whether the file is a link that gives another file to a session.
func (g growth) joinsSession() bool {
	return len(g.owner) > 0 && ctl.SessionOfLink(asString(g.owner)) != ""
}

// roomForLocks returns how many more bytes of locks, registrations and other small files of sessions fit
// under a limit of the root. They have the room of other files, and up to lockParts of the room that /ctl has taken.
// So programs can restart after sessions have leaked into the last room.
func (l limit) roomForLocks() int64 {
	return l.Max - l.Used + min(l.overhead, lockParts*ReservePart(l.Max))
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

// freedBelow returns how many bytes under a limit the deletion of the ranges would free, with the links, but
// without the files listed in named. It stops counting once the sum reaches "enough". The view must be the
// newest one.
func (v View) freedBelow(l limit, ranges []Range, named []growth, enough int64) (freed int64) {
	dir := l.Dir
	counted := make(map[string]bool) // ranges can overlap
	for _, g := range named {
		counted[g.path] = true
	}
	hasLinks := v.versionOf(ctl.Links).isDir()
	for _, r := range ranges {
		if r.Contains(dir) {
			r = Range{Dir: dir}
		} else if r.Dir != dir && !isBelow(r.Dir, dir) {
			continue
		}
		for id := range v.st.tree.fileIDs(r) {
			f := v.st.tree.versions.get(id)
			path := f.record().path()
			if !f.isFile() || counted[path] {
				continue
			}
			counted[path] = true
			freed += l.sizeOf(f.weight(), f.excess())
			if hasLinks && !counted[ctl.Links+path] {
				if link := v.versionOf(ctl.Links + path); link.isFile() {
					freed += l.sizeOf(link.weight(), link.excess())
				}
			}
			if freed >= enough {
				return freed
			}
		}
	}
	return freed
}
