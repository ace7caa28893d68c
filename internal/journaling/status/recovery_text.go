package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// This file describes the state of recovery in a few lines, for the web page and "doozer status".

// IdleSyncEvery is the time between two syncs of a member's journal in a cluster at rest. These syncs
// find a disk that has failed.
const IdleSyncEvery = 5 * time.Second

// maxBehind is how long a journal may lack a change before it counts as late. A journal reports an idle
// cluster within ten seconds.
const maxBehind = time.Minute

// The commands that print the manual's steps, for messages.
const (
	StepsForLostJournals = "doozer help doc/recover.md#force-a-new-quorum"
	StepsForNewCluster   = "doozer help doc/recover.md#restore-from-a-backup"
)

// HowToContinue says what a person can do when a node waits for members that may have the only copy
// of the latest writes.
const HowToContinue = "start them, or repair their network. Only if they are lost for good, restart the node that waits: the cluster continues without them"

// Naming returns the words that identify a journal in a message, after "the journal". addr is the
// address of the journal's node, and may be empty. id is the journal's id.
type Naming func(addr, id string) string

// AddrFirst is the Naming for people, who know a machine by its address.
func AddrFirst(addr, id string) string {
	if addr == "" || addr == ctl.UnknownAddr {
		return id
	}
	return "of " + addr + " (" + id + ")"
}

// IDFirst is the Naming for output that scripts parse.
func IDFirst(addr, id string) string { return strings.TrimSpace(id + " " + addr) }

// Lines describes the state of recovery, without capitals and full stops. It returns nil for a node
// that does not report it.
func Lines(s *proto.RecoveryStatus, name Naming) (lines []string) {
	switch {
	case s == nil:
		return nil
	case s.Closed != "":
		lines = append(lines, "clients are refused: "+s.Closed)
	case len(s.Without) > 0:
		lines = append(lines, "recovery is off, and all data is in memory alone, because "+
			strings.Join(s.Without, ", ")+" has no journal: start doozerd with -data-dir")
	case !s.On:
		lines = append(lines, "recovery is off")
	case s.Durable == 0:
		lines = append(lines, "recovery is on, and no majority of the journals has reported yet")
	default:
		line := fmt.Sprintf("recovery is on: a majority of the journals has revision %d on disk", s.Durable)
		if age := formatAge(s.BehindMS); age != "0 s" {
			line += ", which is " + age + " old"
		}
		lines = append(lines, line)
	}

	switch s.Mode {
	case proto.ModeDurable:
		line := "durable mode: a write is answered when it is on disk"
		if IsLate(s.BehindMS) {
			line += ". The journals are not saving writes now. A cluster with quorum can continue without disks, " +
				"but an outage can then lose acknowledged writes, and give a lock to two clients. " +
				"To accept writes without disks, run: doozer put " + ctl.Durable + " '" + ctl.DurableOffNow + "'"
		}
		lines = append(lines, line)
	case proto.ModeFast:
		lines = append(lines,
			"fast mode: a write is answered before it is on disk, so an outage of most members can lose the latest ones")
	}

	if s.Spare != "" {
		lines = append(lines, "this node is not a member: "+s.Spare)
	}
	for _, j := range Late(s) {
		where := name(j.Addr, j.ID)
		if j.Rev == 0 {
			lines = append(lines, fmt.Sprintf("the journal %s has not reported any revision: look at its log", where))
		} else {
			lines = append(lines,
				fmt.Sprintf("the journal %s is %s behind: look at its log", where, formatAge(j.BehindMS)))
		}
	}

	for _, c := range s.Conflicts {
		lines = append(lines, "two clusters have met: "+DescribeConflict(c))
	}
	if s.Last != nil {
		lines = append(lines, lastLine(s.Last))
	}
	return lines
}

// DescribeConflict returns a clause about a node of another cluster.
func DescribeConflict(c proto.Conflict) string {
	clause := c.Addr + " has data of the cluster " + c.Cluster + " that this one (" + c.Own + ") lacks"
	if c.Serves {
		clause += ", and serves clients"
	}
	if c.Loss {
		clause += ": a recovery has lost durable changes"
	}
	return clause
}

// DescribeSides says what data each side of a conflict has. Each new text causes a log line and a new
// metric series, so the text has no figure that changes with each write.
func DescribeSides(c proto.Conflict) string {
	if c.Parted == 0 {
		return c.Own + " has " + describeFiles(c.OwnFiles) + ", and " + c.Cluster + " has " + describeFiles(c.Files)
	}
	side := func(cluster string, written int64) string {
		if written <= c.Parted {
			return cluster + " has no writes of clients"
		}
		return cluster + " has writes of its own"
	}
	text := fmt.Sprintf("both have the changes up to revision %d; after it, %s, and %s",
		c.Parted, side(c.Own, c.OwnWritten), side(c.Cluster, c.Written))
	if c.Superseded {
		text += "; " + c.Own + " supersedes " + c.Cluster
	}
	return text
}

// describeFiles returns the order of magnitude of proto.Conflict.Files.
func describeFiles(files int64) string {
	switch {
	case files == 0:
		return "an unknown number of files"
	case files < 0:
		return "no files"
	}
	least := int64(1)
	for least <= files/10 {
		least *= 10
	}
	return fmt.Sprintf("%d to %d files", least, 10*least-1)
}

// Awaited says for which members a node waits, in the style of Lines. It returns "" if there are none.
func Awaited(node string, s *proto.RecoveryStatus) string {
	if s == nil || s.Awaits == "" {
		return ""
	}
	return fmt.Sprintf("%s waits for %s, because the latest writes may be there alone: %s",
		node, s.Awaits, HowToContinue)
}

// WhyUnsaved returns why a node is not ready if its journal has saved nothing since its start, and
// otherwise "". Such a node would let a rolling restart go on until no write becomes durable.
func WhyUnsaved(s *proto.RecoveryStatus) string {
	const unsaved = "it has saved nothing since the node started"
	switch {
	case s == nil || !s.Unsaved:
		return ""
	case s.Own == nil || s.Own.Problem == "":
		return unsaved
	}
	return unsaved + ": " + s.Own.Problem
}

// OwnJournal describes the journal next to a node, in the style of Lines. It returns "" if the node does
// not say anything about it.
func OwnJournal(node string, s *proto.RecoveryStatus) string {
	if s == nil || s.Own == nil {
		return ""
	}
	j := s.Own
	line := fmt.Sprintf("the journal of %s has revision %d on disk", node, j.Rev)
	if j.Rev == 0 { // a new journal can have data already, because it reports only once a second
		line = "the journal of " + node + " has not reported a revision yet"
	}
	if age := formatAge(j.BehindMS); age != "0 s" {
		line += ", and is " + age + " behind"
	}

	line += "; " + humanize.Bytes(uint64(max(j.Free, 0))) + " are free"
	if j.Version != "" {
		line += "; version " + j.Version
	}
	if j.Problem != "" {
		line += "; it is not written now: " + j.Problem
	}
	return line
}

// OwnVerification says when the journal next to a node was verified, and how far back it reaches, in the
// style of Lines. It returns "" if the node does not report that.
func OwnVerification(node string, s *proto.RecoveryStatus) string {
	if s == nil || s.Own == nil || s.Own.Oldest == 0 {
		return ""
	}
	return fmt.Sprintf("at %s, the journal reaches back to revision %d, of %s; verified: %s",
		node, s.Own.Oldest, formatTime(s.Own.OldestTime), VerifiedText(s.Own.Verification))
}

// VerifiedText says when a journal was last verified, and what was found.
func VerifiedText(v proto.Verification) string {
	text := "not since the start"
	if !v.Verified.IsZero() {
		text = formatTime(v.Verified)
	}
	if v.Damaged > 0 {
		text += fmt.Sprintf("; damaged parts of the history: %d", v.Damaged)
	}
	if v.Repairs > 0 {
		text += fmt.Sprintf("; repairs: %d", v.Repairs)
	}
	return text
}

// Late returns the journals that are behind or silent.
func Late(s *proto.RecoveryStatus) (late []proto.JournalStatus) {
	for _, j := range s.Journals {
		if IsLate(j.BehindMS) {
			late = append(late, j)
		}
	}
	return late
}

// IsLate reports whether a journal is late, given the age in milliseconds of the oldest change that it
// lacks.
func IsLate(behindMS int64) bool { return behindMS > maxBehind.Milliseconds() }

func lastLine(r *proto.Recovered) string {
	state := fmt.Sprintf("revision %d", r.Rev)
	// After a restore, r.Time is omitted: readers would mistake the time of the restore for that of the
	// data.
	if !r.Time.IsZero() && r.RestoredRev == 0 {
		state += " of " + r.Time.Format(time.RFC3339)
	}
	line := fmt.Sprintf("the cluster was recovered at %s: it continues from %s", r.At.Format(time.RFC3339), state)
	if r.RestoredRev > 0 {
		line += fmt.Sprintf(". Its data was restored from revision %d of an earlier cluster, whose later writes are missing",
			r.RestoredRev)
		if !r.RestoredTime.IsZero() {
			line += ": all after " + r.RestoredTime.Format(time.RFC3339)
		}
		return line
	}
	if r.LostAt != nil {
		return line + fmt.Sprintf(". Durable changes are missing: %s had them, up to revision %d", r.LostAt.Addr, r.LostAt.Rev)
	}
	if r.Complete && !r.EarlierLoss.IsZero() {
		return line + ". It has kept all durable writes since " + r.EarlierLoss.Format(time.RFC3339) +
			", when a recovery or restore may have lost some"
	}
	if r.Complete {
		return line + ". No write that was acknowledged in the durable mode is missing"
	}

	line += ". Later changes are missing, if there were any"
	if len(r.Missing) > 0 {
		line += ". They can be in the journals that did not take part: " + strings.Join(r.Missing, ", ")
	}
	return line
}

// formatAge returns an age for people, in whole seconds or minutes.
func formatAge(ms int64) string {
	age := (time.Duration(ms) * time.Millisecond).Round(time.Second)
	if age < 2*time.Minute {
		return fmt.Sprintf("%d s", int(age.Seconds()))
	}
	return fmt.Sprintf("%d min", int(age.Minutes()))
}
