// This file has the code for nodes and clients of older releases.

package admin

import "github.com/ha/doozer/client"

// reportsStoreSize reports whether a status has the size of the store. That of an older release
// does not.
func reportsStoreSize(s *client.Status) bool { return s.Bytes > 0 }
