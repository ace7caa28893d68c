package main

import (
	"time"

	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/seeded"
)

// history is what all clients record, on one clock.
type history struct {
	began  time.Time
	rand   seeded.Rand // for the pauses and choices of the lock's holders
	ops    consistency.Notes[consistency.Op]
	served consistency.Notes[time.Duration] // when writes of the probes were answered
	grants consistency.Notes[consistency.Grant]
	ended  consistency.Notes[string] // why a program that takes the lock has ended
}

// now returns the time on the history's clock.
func (h *history) now() time.Duration { return time.Since(h.began) }
