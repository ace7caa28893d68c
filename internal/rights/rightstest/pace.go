package rightstest

import (
	"context"
	"testing"
	"time"

	"github.com/ha/doozer/internal/rights"
)

// Owe lets all searches through hidden files rest for a time, or until the test ends, as a search
// that has worked for so long does.
func Owe(t *testing.T, who *rights.Login, rest time.Duration) {
	pace := who.User().Pace()
	go pace.Rest(t.Context(), 0, rest)
	for rests := false; !rests; {
		soon, stop := context.WithTimeout(t.Context(), time.Millisecond)
		rests = !pace.Rest(soon, 0, 0)
		stop()
	}
}
