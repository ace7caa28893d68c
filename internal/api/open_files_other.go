//go:build !unix

package api

import "math"

// OpenFiles returns math.MaxInt32, since no limit is known on this system.
func OpenFiles() int { return math.MaxInt32 }
