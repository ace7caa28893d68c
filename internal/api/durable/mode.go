package durable

import (
	"bytes"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// IsModeIn reports whether the tree v of a cluster with journals is in the durable mode. saved is the
// last revision on disk. It matters because the setting "false" takes effect only once it is on disk.
func IsModeIn(v store.View, saved int64) bool {
	text, rev := v.Get(ctl.Durable)
	switch string(bytes.TrimSpace(text)) {
	case ctl.DurableOn:
		return true
	case ctl.DurableOff:
		return rev > saved
	}
	return false
}
