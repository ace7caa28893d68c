package proto

import (
	"bytes"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/ctl"
)

// This file has the limits of leases. Only clients call CheckSessionLease. To make nodes enforce a new
// limit on sessions, add a check to peer/gates.go for the write below ctl.Sessions that creates a
// session.

// MaxSessionLease is the longest lease that a single session can have in place of the cluster's.
const MaxSessionLease = 24 * time.Hour

// CheckSessionLease returns an error unless a single session can have that lease.
func CheckSessionLease(d time.Duration) error {
	if d < ctl.MinLifetime || d > MaxSessionLease {
		return fmt.Errorf("invalid session lease %v: use a time from 1 s to a day", d)
	}
	return nil
}

// The limits of the cluster's lease. The default has been the same since 2011.
const (
	DefaultLease = 6 * time.Second
	MinLease     = 200 * time.Millisecond
	MaxLease     = time.Hour
)

// Lease returns the lease of sessions that have none of their own. text is the content of the file
// ctl.Lease, if it exists: a Go duration from MinLease to MaxLease, such as 10s. A missing or invalid file
// means DefaultLease.
func Lease(text []byte) time.Duration {
	d, err := ParseLease(text)
	if err != nil {
		return DefaultLease
	}
	return d
}

// ParseLease is Lease with an error for an invalid text.
func ParseLease(text []byte) (time.Duration, error) {
	d, err := time.ParseDuration(string(bytes.TrimSpace(text)))
	if err != nil || d < MinLease || d > MaxLease {
		return 0, fmt.Errorf("%.40q is not a lease: write a time from 200ms to 1h with its unit, as in 10s", text)
	}
	return d, nil
}
