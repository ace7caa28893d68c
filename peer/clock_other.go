//go:build !linux

package peer

import "time"

// readLeaseTime is the value for consensus.Config.ReadLease. -1 turns read leases off, because the clock
// of monotonicNow can be set on this system.
const readLeaseTime = -1

// monotonicNow returns nanoseconds since 1970, by the wall clock. This clock advances while the
// machine is suspended, which Go's own monotonic clock may not do. The loop ensures that its time
// never goes back.
func monotonicNow() int64 { return time.Now().UnixNano() }
