package writer

import (
	"context"
	"net"

	"github.com/ha/doozer/journal"
)

// markIfNew notes that this release begins the journal, if that is empty.
func (a *snapshotAges) markIfNew(j *journal.Journal) {
	if j.Rev() == 0 {
		a.now.NewKeep = true
	}
}

// mayBeOfEarlierRelease reports whether the journal lacks the mark of markIfNew. Such a journal
// keeps what Config.Keep says, while there is room. The lower limits of newMemberKeep would remove
// history that its operator may rely on.
func (a *snapshotAges) mayBeOfEarlierRelease() bool { return !a.now.NewKeep }

// dialSocketIfServed connects to the private socket of a node, if path names one and the node
// listens there. A node of an earlier release does not, so the caller then dials its address.
func dialSocketIfServed(ctx context.Context, path string) (conn net.Conn, ok bool) {
	if path == "" {
		return nil, false
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	return conn, err == nil
}
