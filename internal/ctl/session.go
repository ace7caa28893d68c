package ctl

import (
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/text/lazy"
)

// Session is the content of a session's file. Its fields are only information for people.
type Session struct {
	// Deadline is when the session ends unless it is renewed, by the clock of the node that renewed it
	// last.
	Deadline time.Time
	Label    string // the host, process and program of the session
}

// MaxLabel is the length of a label in bytes, at most.
const MaxLabel = 200

// Text returns the content of the file: the deadline in nanoseconds since 1970, and after a space
// the label.
func (s *Session) Text() []byte {
	text := strconv.AppendInt(nil, s.Deadline.UnixNano(), 10)
	if s.Deadline.After(time.Unix(0, math.MaxInt64)) { // the longest leases end after the year 2262
		text = fmt.Appendf(nil, "%d%09d", s.Deadline.Unix(), s.Deadline.Nanosecond())
	}
	if s.Label != "" {
		text = append(append(text, ' '), s.Label...)
	}
	return text
}

// ParseSession reads the content of a session's file. Any text is valid, because every client can
// write one.
func ParseSession(text string) (s Session) {
	first, label, _ := strings.Cut(text, " ")
	if ns, err := strconv.ParseInt(first, 10, 64); err == nil {
		s.Deadline = time.Unix(0, ns)
	}
	late, err := strconv.ParseUint(first, 10, 64)
	if err == nil && late > math.MaxInt64 {
		s.Deadline = time.Unix(int64(late/1e9), int64(late%1e9))
	}
	s.Label = label
	return s
}

// SessionLease returns the path of the file that holds a session's own lease, which is stored as a TTL
// of the session's file. Without that file, the session has the cluster's lease.
func SessionLease(session string) string { return Links + Sessions + "/" + session }

// OutageLease is the shortest lease during a planned outage.
const OutageLease = 5 * time.Minute

// OwnLease returns the lease on which a client may rely if its session has the individual lease own.
// During a planned outage that is at least OutageLease. leaseRev and plannedRev are the revisions of the
// files Lease and Planned, which are equal throughout a planned outage.
func OwnLease(own time.Duration, leaseRev, plannedRev int64) time.Duration {
	if plannedRev > 0 && plannedRev == leaseRev {
		return max(own, OutageLease)
	}
	return own
}

// LockOf returns the lock's directory if file is a place of the session in a lock's queue, and otherwise
// "".
func LockOf(file, session string) string {
	if dir, name := path.Split(file); strings.HasPrefix(name, session+"-") {
		return strings.TrimSuffix(dir, "/")
	}
	return ""
}

// placeName matches the end of the path of a place: the generated name of a session, and a suffix.
var placeName = lazy.Regexp(`/[A-Z2-7]{26}-[^/]+$`)

// LockByName returns the lock's directory if a file has the name of a place in a queue, and otherwise "".
// Unlike LockOf, it works after the session has ended.
func LockByName(file string) string {
	if at := placeName().FindStringIndex(file); at != nil {
		return file[:at[0]]
	}
	return ""
}

// GeneratedNameLen is the length of a session's generated name.
const GeneratedNameLen = 26

// HasEntryName reports whether a file is named after a generated session, as a queue entry is. A chosen name would
// prove nothing: the session web can own /hosts/web-1. Few paths need the regular expression of LockByName.
func HasEntryName(file string) bool {
	name := file[strings.LastIndexByte(file, '/')+1:]
	return len(name) > GeneratedNameLen && name[GeneratedNameLen] == '-' && LockByName(file) != ""
}

// IsStray reports whether a file in a lock's directory is there by mistake, so that no program holds the lock
// through it. link is the value of its file in Links, or "". The entry of a revoked session has a TTL instead of
// a session, but is not stray, because its holder may still run.
func IsStray(file, link string) bool {
	_, hasTTL := ParseLifetime(link)
	return link == "" || hasTTL && LockByName(file) == ""
}

// ObstacleText says that a file without a session blocks the lock in whose directory it is.
func ObstacleText(file string) string {
	return file + " is in the way: a lock or an election needs a directory of its own"
}
