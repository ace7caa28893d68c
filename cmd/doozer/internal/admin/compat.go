// This file has the code for nodes and clients of older releases.

package admin

import "github.com/ha/doozer/client"

// reportsStoreSize reports whether a status includes the size of the store. Older releases omit it.
func reportsStoreSize(s *client.Status) bool { return s.Bytes > 0 }
