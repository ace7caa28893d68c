package bootstrap

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/peer/internal/recovery"
)

// A new data directory looks like the mount point of a missing disk. With Config.Once, a file in the
// directory tells them apart: the permit. It is missing along with the disk, so the node needs no state
// elsewhere. Each seed needs its permit, or else one new machine could found an empty cluster while the
// others' disks are missing.

// PermitName is the name of the file in the data directory that allows founding an empty cluster.
const PermitName = "may-bootstrap"

// permitLife is how long the file PermitName stays valid. It has to expire, because a disk that is
// mounted before the node's first start hides the file, and then no node can remove it.
const permitLife = 24 * time.Hour

func (cfg *Config) permitPath() string { return filepath.Join(cfg.Recover, PermitName) }

// awaitsData reports whether this node must wait for existing data instead of founding an empty cluster,
// because cfg.Once is set and the file PermitName is missing or has expired. A node with cfg.Restore
// does not wait.
func (cfg *Config) awaitsData(ctx context.Context) bool {
	if !cfg.Once || cfg.Restore != nil {
		return false
	}
	written, err := fsenv.Of(ctx).ModTime(cfg.permitPath())
	return err != nil || time.Since(written) > permitLife
}

// RemovePermit removes the permit, if there is one. Otherwise a disk that is mounted over the
// directory later would uncover the permit when it fails.
func (cfg *Config) RemovePermit(ctx context.Context) error {
	fsys := fsenv.Of(ctx)
	if _, err := fsys.Stat(cfg.permitPath()); errors.Is(err, fs.ErrNotExist) {
		return nil // even for a missing file, Remove fails on a read-only mount
	}
	return fsys.Remove(cfg.permitPath())
}

// withoutPermit returns the addresses of the nodes in a round that may not found an empty cluster,
// because they lack a valid file PermitName.
func withoutPermit(round []seedReply) (addrs []string) {
	for _, w := range round {
		if w.Offer.GetAwaitsData() {
			addrs = append(addrs, w.Addr)
		}
	}
	return addrs
}

// waitForData returns the step that waits for an operator when no seed has data, and the nodes at addrs
// are not permitted to found an empty cluster.
func waitForData(addrs []string) recovery.StartStep {
	return recovery.WaitFor(needsDecision("no node has data, and -bootstrap-once forbids an empty cluster; " +
		"stop the nodes, mount their disks or restore a backup, and start them; only to begin without any data, " +
		"let doozerd -may-bootstrap create the file " + PermitName + " in the data directory of " + strings.Join(addrs, ", ")))
}
