//go:build !unix

package main

import "time"

// cpuTime returns false, since the process's CPU time is not available on this system.
func cpuTime() (used time.Duration, ok bool) { return 0, false }
