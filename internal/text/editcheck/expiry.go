package editcheck

import (
	"fmt"

	"github.com/ha/doozer/internal/ctl"
)

// Expiry says what would delete a new value of a file, in a phrase to print after the file's name. A plain write
// keeps the file's TTL or session, which link names: it is the value of the file's entry in ctl.Links.
//
// Expiry returns "" for a lasting file. It also does for the place of a session in the queue of a lock, because
// the nodes decide who may write that.
func Expiry(path string, link []byte) string {
	switch ttl, hasTTL := ctl.ParseLifetime(string(link)); {
	case hasTTL:
		return fmt.Sprintf("has a TTL of %v, which would delete the new value", ttl)
	case len(link) > 0 && ctl.LockByName(path) == "":
		return "belongs to a session, whose end would delete the new value"
	}
	return ""
}
