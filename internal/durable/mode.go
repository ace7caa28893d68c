package durable

import (
	"bytes"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// IsModeIn reports whether a tree with journals is in the durable mode. Its revisions up to saved
// are on disk.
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
