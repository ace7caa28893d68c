package handshake

import (
	"fmt"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/proto"
)

// The versions of the peer protocol. The comment of the package says how to raise them.
const (
	// helloVersion is the version that has defined the exchange of hellos. A hello names it as the oldest
	// version of its sender. So a node of any release completes the handshake, and names its release, and
	// checkRelease can refuse it with the step to take.
	helloVersion = 3

	oldestVersion = 12 // the version of the release supported.Oldest
	usersVersion  = 13 // the first version whose nodes read rights.FileFormat
	NewestVersion = 13 // the version of this release
)

// Version returns the version that this node and the one that sent h use, once each has accepted
// the other's hello.
func Version(h *proto.Hello) uint32 { return min(NewestVersion, max(h.Version, h.Newest)) }

// writeVersions puts this node's versions and its release into a hello.
func (me *Identity) writeVersions(h *proto.Hello) {
	h.Version, h.Newest, h.Via = helloVersion, NewestVersion, me.Release
}

// checkVersion returns an error if this node cannot exchange hellos with the node that sent h.
func (me *Identity) checkVersion(h *proto.Hello) error {
	if h.Version > NewestVersion || Version(h) < helloVersion {
		return fmt.Errorf("%.100q speaks version %d of the peer protocol, and %q version %d",
			h.Addr, h.Version, me.Addr, NewestVersion)
	}
	return nil
}

// checkRelease returns a *supported.TooOldError if the node that sent h runs a release that is too old.
// Older releases also speak oldestVersion, so the name of the release decides. Only they send no name.
func checkRelease(h *proto.Hello) error {
	err := supported.Check(h.Addr, h.Via)
	if err == nil && (h.Via == "" || Version(h) < oldestVersion) {
		return &supported.TooOldError{Addr: h.Addr}
	}
	return err
}

// checkUsers returns an error if the node that sent h wants to join, but cannot read the file of a user. It would
// deny what the other nodes allow. A registered node passes, because the quorum may depend on it.
func (me *Identity) checkUsers(h *proto.Hello) error {
	if me.Tree == nil || Version(h) >= usersVersion {
		return nil
	}
	v := me.Tree()
	if _, rev := v.Stat(ctl.NodeFile(h.Id, ctl.Addr)); rev > 0 {
		return nil
	}
	if name := rights.FindNewFormat(v); name != "" {
		return fmt.Errorf(`%.30s cannot read the permissions of %s: run "doozer user downgrade" with the doozer of %s`,
			h.Via, name, me.Release)
	}
	return nil
}
