// Package poll lets a test wait for a condition, in real or in virtual time.
package poll

import (
	"errors"
	"testing"
	"time"
)

// Limit is how long a test waits before it fails.
type Limit time.Duration

// defaultLimit is enough for an overloaded machine.
const defaultLimit = Limit(time.Minute)

// The pause after an attempt grows with the time of that attempt, so that expensive ones, which
// start a program, leave the processor to others.
const (
	minPause    = 2 * time.Millisecond
	maxPause    = 250 * time.Millisecond
	pauseFactor = 10
)

var errFalse = errors.New("the condition is false")

// Until calls holds until it returns true. It fails the test after a minute.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	defaultLimit.Until(t, what, holds)
}

// UntilNil calls try until it returns nil. It fails the test after a minute, with the last error.
func UntilNil(t testing.TB, what string, try func() error) {
	t.Helper()
	defaultLimit.UntilNil(t, what, try)
}

// Until is the function Until with another limit.
func (l Limit) Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	l.UntilNil(t, what, func() error {
		if !holds() {
			return errFalse
		}
		return nil
	})
}

// UntilNil is the function UntilNil with another limit.
func (l Limit) UntilNil(t testing.TB, what string, try func() error) {
	t.Helper()
	deadline := time.Now().Add(time.Duration(l))
	for {
		began := time.Now()
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s: %v", time.Duration(l), what, err)
		}
		time.Sleep(min(minPause+pauseFactor*time.Since(began), maxPause))
	}
}
