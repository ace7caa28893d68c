package peer

import (
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

// These functions decide what nodes of older releases, and clients of 2011, need from a node.

// asksForNews reports whether the node at the other end says when its clients wait for news about
// journals. An older node does not.
func (k *link) asksForNews() bool { return k.version >= handshake.VersionAwaits }

// tellsSeen reports whether the node at the other end asks the journals to save a pulse when its clients
// see that pulse's revision. While an older node is linked, this node holds no pulses back from its
// journal.
func (k *link) tellsSeen() bool { return k.version >= handshake.VersionRest }

// isOldLock reports whether a step takes a lock as clients did in 2011.
func isOldLock(v store.View, s *store.Step) bool {
	if !strings.HasPrefix(s.Path, store.OldLockDir+"/") {
		return false
	}
	_, rev := v.Get(ctl.Sessions + "/" + string(s.Value))
	return rev > 0
}
