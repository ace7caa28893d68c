package rightstest

import (
	"context"
	"testing"
	"time"

	"github.com/ha/doozer/internal/rights"
)

// Owe blocks all searches through hidden files for the duration rest, or until the test ends. It queues
// the pause that a search would take after working for that long.
func Owe(t *testing.T, who *rights.Login, rest time.Duration) {
	pace := who.User().Pace()
	go pace.Rest(t.Context(), 0, rest)
	for rests := false; !rests; {
		soon, stop := context.WithTimeout(t.Context(), time.Millisecond)
		rests = !pace.Rest(soon, 0, 0)
		stop()
	}
}
