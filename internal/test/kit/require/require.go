// Package require has assertions that print both sides when they fail, and then end the test.
// Further arguments are added to the message. For equality, use assert.Equal.
package require

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// ErrorIs checks that errors.Is(err, want).
func ErrorIs(t testing.TB, err, want error, notes ...any) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v%s", err, want, formatNotes(notes))
	}
}

// Contains checks that text contains part.
func Contains(t testing.TB, text, part string, notes ...any) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Fatalf("got %q, want it to contain %q%s", text, part, formatNotes(notes))
	}
}

// Less checks that a < b.
func Less[T cmp.Ordered](t testing.TB, a, b T, notes ...any) {
	t.Helper()
	if a < b {
		return
	}
	t.Fatalf("%v is not less than %v%s", a, b, formatNotes(notes))
}

func formatNotes(notes []any) string {
	if len(notes) == 0 {
		return ""
	}
	return ": " + strings.TrimSuffix(fmt.Sprintln(notes...), "\n")
}

// FailureOf returns the message with which check calls Fatalf, or "". The test itself continues.
// It is for showing that a helper of tests can fail.
func FailureOf(t testing.TB, check func(t testing.TB)) string {
	r := &recorder{TB: t}
	var running sync.WaitGroup
	running.Go(func() { check(r) })
	running.Wait()
	return r.failure
}

type recorder struct {
	testing.TB
	failure string
}

// Fatalf implements testing.TB.
func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// Value returns the value of a call, and fails the test if the call has failed:
//
//	lock := require.Value(s.Lock(ctx, path))(t)
func Value[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatalf("unexpected error: %v", err)
		}
		return value
	}
}
