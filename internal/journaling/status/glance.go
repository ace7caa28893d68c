package status

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/proto"
)

// This file has the short form of recovery_text.go, with ages in place of revisions and dates.

// Cells describes the journal of a node in a table. A cell is empty if its value is unknown.
type Cells struct {
	Journal  string `json:"journal"`  // ok, failing, damaged, or how far it is behind
	Free     string `json:"free"`     // the free space on the journal's disk
	History  string `json:"history"`  // how far back the journal reaches
	Verified string `json:"verified"` // how long ago the journal was last verified
}

// CellsOf returns the cells for the node at addr. s is any node's report on the cluster, and own is the
// report of the node at addr on its own journal. Both may be nil.
func CellsOf(addr string, s *proto.RecoveryStatus, own *proto.OwnJournal, now time.Time) (c Cells) {
	if own != nil {
		c = Cells{Journal: "ok", Free: humanize.Bytes(uint64(max(own.Free, 0))), Verified: "not yet"}
		if !own.OldestTime.IsZero() {
			c.History = shortAge(now.Sub(own.OldestTime))
		}
		if !own.Verified.IsZero() {
			c.Verified = shortAge(now.Sub(own.Verified)) + " ago"
		}
		switch {
		case own.Problem != "":
			c.Journal = "failing"
			return c
		case own.Damaged > 0:
			c.Journal = "damaged"
		case own.BehindMS >= noticeableLag.Milliseconds():
			c.Journal = behindText(own.BehindMS)
		}
	}
	if s != nil {
		for _, j := range Late(s) {
			if j.Addr == addr {
				c.Journal = behindText(j.BehindMS)
			}
		}
	}
	return c
}

// noticeableLag is the lag from which a journal is shown as behind. A healthy journal, whose lag is
// measured each second, stays below it.
const noticeableLag = 3 * time.Second

func behindText(ms int64) string { return shortAge(time.Duration(ms)*time.Millisecond) + " behind" }

// Summary returns the mode of writes, and then the latest recovery if there was one. It returns nil
// for a node that does not report them.
func Summary(s *proto.RecoveryStatus, now time.Time) []string {
	if s == nil {
		return nil
	}
	mode := "recovery is off"
	if s.On {
		mode = "recovery is on"
	}
	if s.Mode != "" {
		mode += ", in the " + s.Mode + " mode"
	}

	r := s.Last
	if r == nil {
		return []string{mode}
	}
	last := "recovered " + shortAge(now.Sub(r.At)) + " ago"
	switch {
	case r.RestoredRev > 0:
		last += " from restored data: later writes are missing" + describeDataTime(r.RestoredTime)
	case r.LostAt != nil || !r.Complete && len(s.Losses) > 0:
		last += ": acknowledged writes are missing" + describeDataTime(r.Time)
	case !r.Complete:
		last += ": the last writes before that may be missing" + describeDataTime(r.Time)
	case !r.EarlierLoss.IsZero():
		last += " with all durable writes; an earlier recovery, " + shortAge(now.Sub(r.EarlierLoss)) + " ago, may have lost writes"
	default:
		last += " with all durable writes"
	}
	return []string{mode, last}
}

// describeDataTime returns a clause with the time of the recovered data, or "" if that is unknown. That
// time tells the reader which writes may be lost, which the time of the recovery itself does not.
func describeDataTime(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return "; the data is from " + at.Format(time.RFC3339)
}

// shortAge returns an age in its largest unit that gives at least 2.
func shortAge(age time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case age >= 2*day:
		return fmt.Sprintf("%dd", age/day)
	case age >= 2*time.Hour:
		return fmt.Sprintf("%dh", age/time.Hour)
	case age >= 2*time.Minute:
		return fmt.Sprintf("%dm", age/time.Minute)
	}
	return fmt.Sprintf("%ds", max(age, 0)/time.Second)
}
