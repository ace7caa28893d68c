package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/peer/internal/recovery"
)

// This file lets a node remember across restarts that its cluster is superseded.

// supersededName is the file in the journal's folder that has Findings.SupersededBy, in the format of
// ctl.Line. It can stay when the node has followed: a line does not supersede its own clusters.
const supersededName = "superseded-by"

// readSuperseder returns the line that is saved in a journal's folder, or nil. dir can be "".
func readSuperseder(ctx context.Context, dir string) (lineage.Line, error) {
	if dir == "" {
		return nil, nil
	}
	text, err := fsenv.Of(ctx).ReadFile(filepath.Join(dir, supersededName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot tell whether its cluster is superseded: %w", err)
	}
	return ctl.ParseLine(text), nil
}

// SaveSuperseder saves a line in a journal's folder, unless dir is "" or has one that is as late.
func SaveSuperseder(ctx context.Context, dir string, by lineage.Line) error {
	if saved, err := readSuperseder(ctx, dir); err != nil || dir == "" || saved.Declared() >= by.Declared() {
		return err
	}
	return fsenv.ReplaceFile(fsenv.Of(ctx), filepath.Join(dir, supersededName), ctl.FormatLine(by), 0o600)
}

// Outdates reports whether the line with which a node has served replaces the one that it remembers.
// That one would count again if a founder of an older release dropped the later declaration.
func Outdates(served, remembered lineage.Line) bool {
	return len(remembered) > 0 && served.Declared() > remembered.Declared()
}

// RefreshSuperseder saves the line with which a node serves, if that outdates the saved one. It also
// returns an error if the folder is mounted read-only, so that an operator learns it in time.
func RefreshSuperseder(ctx context.Context, dir string, served lineage.Line) error {
	if dir == "" {
		return nil
	}
	// Linux refuses this even if no interrupted write has left the file.
	if err := fsenv.Of(ctx).Remove(filepath.Join(dir, supersededName+".tmp")); errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%s: %w; with systemd, add it to ReadWritePaths= of doozerd.service", dir, syscall.EROFS)
	}
	if saved, err := readSuperseder(ctx, dir); err != nil || !Outdates(served, saved) {
		return err
	}
	return SaveSuperseder(ctx, dir, served)
}

// syncSuperseder gives Findings.SupersededBy and its file the later one of their lines. It returns an
// error if the file exists and cannot be read. A failed write is logged, and the next call repeats it.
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

// noteSuperseder notes a line in a round that supersedes the state of this node, and reports whether
// that is news.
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
