package services

import "time"

// The pause between two messages about one unhealthy service doubles from the first to the longest.
const (
	firstReasonPause   = 10 * time.Second
	longestReasonPause = 10 * time.Minute
)

// ReasonLog decides which failures of a health check are logged while a service stays unhealthy. The first
// reason is often only that the server has yet to start, so each new reason counts. A reason with a time or
// a port is new at each check, so the pauses grow. The zero value has logged nothing.
type ReasonLog struct {
	logged string    // the latest reason in the log
	due    time.Time // the earliest time for the next message
	pause  time.Duration
}

// Admit reports whether to log a reason now.
func (l *ReasonLog) Admit(reason string, now time.Time) bool {
	if reason == l.logged || now.Before(l.due) {
		return false
	}
	l.pause = min(max(2*l.pause, firstReasonPause), longestReasonPause)
	l.logged, l.due = reason, now.Add(l.pause)
	return true
}
