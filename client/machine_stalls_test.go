package client

import (
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/test/kit/stalls"
)

// stallEffect is how long after a stall nodes may refuse requests: those that have expired, and new
// ones until they hear from a majority again.
const stallEffect = 5 * time.Second

// followsStall reports whether a stall that has just ended can be the cause of an error.
func followsStall(machine *stalls.Meter, err error) bool {
	return conn.IsAny(err, ErrNoQuorum, ErrReadonly, ErrOutcomeUnknown) && machine.StalledSince(time.Now().Add(-stallEffect))
}

// outlastStall calls request until it returns nil, or an error that follows no stall.
func outlastStall(machine *stalls.Meter, request func() error) error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if err := request(); !followsStall(machine, err) || time.Now().After(end) {
			return err
		}
	}
}
