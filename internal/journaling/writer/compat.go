package writer

import (
	"context"
	"net"
	"path/filepath"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/journal"
)

// newKeepName names an empty file that marks a journal which began with the retention newMemberKeep.
// Earlier releases read the same fact from ages.json. The separate file survives damage to ages.json.
const newKeepName = "keep.less"

// markIfNew creates the file newKeepName if the journal is empty, or already uses newMemberKeep. The
// file has to be durable before the first snapshot is, because the journal no longer looks new then.
func (a *snapshotAges) markIfNew(j *journal.Journal) error {
	path := filepath.Join(filepath.Dir(a.path), newKeepName)
	_, err := a.fsys.Stat(path)
	isMarked := err == nil
	a.now.NewKeep = a.now.NewKeep || isMarked || j.Highest() == 0
	if isMarked || !a.now.NewKeep {
		return nil
	}
	return fsenv.ReplaceFile(a.fsys, path, nil, 0o600)
}

// mayBeOfEarlierRelease reports whether an earlier release may have created the journal, because
// markIfNew has not recorded it as new. Such a journal retains as much history as Config.Keep says,
// while there is room. The lower limits of newMemberKeep would remove history that its operator may rely
// on.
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
