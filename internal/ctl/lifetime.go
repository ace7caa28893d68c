package ctl

import (
	"fmt"
	"strings"
	"time"
)

// lifetimeWord begins the content of a file in Links that holds a TTL, and not the name of a session.
// The two cannot be confused, because a session's name has no space.
const lifetimeWord = "for "

// The limits of a file's TTL.
const (
	MinLifetime = time.Second
	MaxLifetime = 366 * 24 * time.Hour
)

// MaxSessionLifetime replaces MaxLifetime for the file of a session. It is the longest lease that etcd
// grants.
const MaxSessionLifetime = 9_000_000_000 * time.Second

// FormatLifetime returns the content of a file in Links for a file with a TTL, such as "for 10m0s".
func FormatLifetime(d time.Duration) []byte { return []byte(lifetimeWord + d.String()) }

// ParseLifetime is the inverse of FormatLifetime. ok is false if text names a session, or has no valid
// TTL between MinLifetime and MaxSessionLifetime.
func ParseLifetime(text string) (d time.Duration, ok bool) {
	number, ok := strings.CutPrefix(text, lifetimeWord)
	if !ok {
		return 0, false
	}
	d, err := time.ParseDuration(number)
	return d, err == nil && d >= MinLifetime && d <= MaxSessionLifetime
}

// CheckLifetime returns an error unless d is a valid TTL for a file.
func CheckLifetime(d time.Duration) error {
	if d < MinLifetime || d > MaxLifetime {
		return fmt.Errorf("invalid TTL %v: use at least 1s and at most a year (8784h)", d)
	}
	return nil
}

// SessionOfLink returns the name of the session in the content of a file in Links, or "" if that is a TTL.
func SessionOfLink(text string) string {
	if _, isLifetime := ParseLifetime(text); isLifetime {
		return ""
	}
	return text
}
