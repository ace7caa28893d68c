package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/peer/internal/recovery"
)

// This file lets a node remember across restarts that its cluster is superseded.

// supersededName is the file in the journal's directory that stores Findings.SupersededBy, in the format
// of ctl.Line. The file can stay after the node has joined the superseding cluster, since the saved
// ancestry supersedes none of the clusters in it.
const supersededName = "superseded-by"

// readSuperseder returns the ancestry of the cluster that has superseded this node's, as saved in the
// journal's directory dir, or nil. dir can be "".
func readSuperseder(ctx context.Context, dir string) (lineage.Line, error) {
	if dir == "" {
		return nil, nil
	}
	text, err := fsenv.Of(ctx).ReadFile(filepath.Join(dir, supersededName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot tell whether this node's cluster is superseded: %w", err)
	}
	return ctl.ParseLine(text), nil
}

// SaveSuperseder saves the ancestry of a superseding cluster in a journal's directory. It does nothing
// if dir is "", or the saved ancestry has a -supersede declaration that is at least as recent.
func SaveSuperseder(ctx context.Context, dir string, by lineage.Line) error {
	if saved, err := readSuperseder(ctx, dir); err != nil || dir == "" || saved.Declared() >= by.Declared() {
		return err
	}
	return fsenv.ReplaceFile(fsenv.Of(ctx), filepath.Join(dir, supersededName), ctl.FormatLine(by), 0o600)
}

// Outdates reports whether served, the ancestry of a cluster in which the node has served, has a later
// -supersede declaration than the remembered ancestry. The remembered one then has to be replaced: the
// node would otherwise pass on a declaration that an operator has reversed.
func Outdates(served, remembered lineage.Line) bool {
	return len(remembered) > 0 && served.Declared() > remembered.Declared()
}

// RefreshSuperseder replaces the saved ancestry of a superseding cluster by served, the ancestry of the
// cluster in which the node serves, if served has a later -supersede declaration. It also returns an
// error if the directory is mounted read-only, so that an operator learns it in time.
func RefreshSuperseder(ctx context.Context, dir string, served lineage.Line) error {
	if dir == "" {
		return nil
	}
	// Detect a read-only mount: Linux then returns EROFS even if the file does not exist.
	if err := fsenv.Of(ctx).Remove(filepath.Join(dir, supersededName+".tmp")); errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%s: %w; with systemd, add it to ReadWritePaths= of doozerd.service", dir, syscall.EROFS)
	}
	if saved, err := readSuperseder(ctx, dir); err != nil || !Outdates(served, saved) {
		return err
	}
	return SaveSuperseder(ctx, dir, served)
}

// syncSuperseder sets both Findings.SupersededBy and its file on disk to whichever of the two is more
// recent. It returns an error if the file exists and cannot be read. A failed write is logged, and the
// next call repeats it.
func (s *seeker) syncSuperseder(ctx context.Context) error {
	saved, err := readSuperseder(ctx, s.cfg.Recover)
	if err != nil {
		return err
	}
	if saved.Declared() >= s.findings.SupersededBy.Declared() {
		s.findings.SupersededBy = saved
	} else if err := SaveSuperseder(ctx, s.cfg.Recover, s.findings.SupersededBy); err != nil {
		s.rateLimitedLog.Warn("cannot save that this cluster is superseded; do not restart this node", "err", err)
	}
	return nil
}

// noteSuperseder checks whether the replies of a round show a cluster that supersedes this node's state.
// If that cluster's -supersede declaration is newer than the known one, it records the cluster's
// ancestry and returns true.
func (s *seeker) noteSuperseder(round []seedReply) bool {
	if s.reader.current == nil {
		return false
	}
	by := recovery.Superseder(s.reader.current.state, repliesOf(round)...)
	if by.Declared() <= s.findings.SupersededBy.Declared() {
		return false
	}
	s.findings.SupersededBy = by
	return true
}
