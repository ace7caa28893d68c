// Package clock measures the age of a session's lease. Unlike Go's monotonic clock, it also counts the time
// during which the machine sleeps, because the cluster's clocks keep running then.
package clock
