package journal

import (
	"fmt"
)

// checkSnapshot returns an error if a snapshot is damaged or incomplete. With c.Quick, it checks only
// the head and the foot.
func (c *Config) checkSnapshot(s *Snapshot) error {
	if c.Quick {
		return s.checkEnds()
	}
	return s.checkWhole(nil)
}

// maxFoot is the size of the largest frame with a Foot: a field number and a varint.
const maxFoot = headerLen + 11

// checkEnds is like checkWhole, but checks only the snapshot's header and footer. A snapshot gets its
// name when all of it is durable, so anything else in it can only have been damaged later.
func (s *Snapshot) checkEnds() error {
	h, err := s.Head()
	if err != nil {
		return err
	}
	if err := s.checkName(h); err != nil {
		return err
	}

	f, err := s.disk.openFile(s.Path)
	if err != nil {
		return asMissing(err)
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return err
	}

	b := make([]byte, min(maxFoot, info.Size()))
	if _, err := f.ReadAt(b, info.Size()-int64(len(b))); err != nil {
		return fmt.Errorf("%s: %w", s.Path, err)
	}

	for ; len(b) >= headerLen; b = b[1:] {
		n, ok := new(sumBuffer).frameLen(place{offset: info.Size() - int64(len(b))}, b)
		if ok && n == len(b) && b[3] == kindFoot && messageIntact(b) {
			return nil
		}
	}
	return fmt.Errorf("%s: the snapshot is %w: it has no foot", s.Path, ErrNotWhole)
}
