package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/lineage"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/peer/internal/recovery"
)

// This file lets a node remember across restarts that its cluster is superseded.

// supersededName is the file in the journal's folder that has Config.SupersededBy, in the format of
// ctl.Line. It can stay when the node has followed: a line does not supersede its own clusters.
const supersededName = "superseded-by"

// syncSuperseder gives Config.SupersededBy and its file the later one of their lines. It returns an
// error if the file exists and cannot be read. A failed write is logged, and the next call repeats it.
func (s *seeker) syncSuperseder(ctx context.Context) error {
	if s.cfg.Recover == "" {
		return nil
	}
	disk, path := fsenv.Of(ctx), filepath.Join(s.cfg.Recover, supersededName)
	text, err := disk.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot tell whether its cluster is superseded: %w", err)
	}
	if saved := lineage.Line(ctl.ParseLine(text)); saved.Declared() >= s.cfg.SupersededBy.Declared() {
		s.cfg.SupersededBy = saved
	} else if err := fsenv.ReplaceFile(disk, path, ctl.FormatLine(s.cfg.SupersededBy), 0o600); err != nil {
		s.strange.Warn("cannot save that this cluster is superseded; do not restart this node", "err", err)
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
	if by.Declared() <= s.cfg.SupersededBy.Declared() {
		return false
	}
	s.cfg.SupersededBy = by
	return true
}
