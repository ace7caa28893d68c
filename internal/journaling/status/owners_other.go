//go:build !unix

package status

import "github.com/ha/doozer/internal/sys/fsenv"

// ownerID returns "", because files have no user ids on this system.
func ownerID(fsenv.FS, string) string { return "" }
