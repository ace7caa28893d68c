package journal

import (
	"errors"
	"fmt"
)

// Use errors.Is to compare errors.
var (
	ErrLocked     = errors.New("another process writes to this directory")
	ErrNoSnapshot = errors.New("no snapshot to begin with")
	ErrMissing    = errors.New("not in this journal") // a revision or time before or after the journal, or in a gap
	ErrNotWhole   = errors.New("not whole")           // a snapshot is damaged or cut off
	ErrNotJournal = errors.New("not a file of a journal")
	ErrLost       = errors.New("the end is lost") // revisions that were durable are missing
	ErrSegment    = errors.New("a segment of a journal, not a snapshot: doozer-backup restore makes a snapshot from its directory")
)

// errHiddenEnd reports that a read error hides where a journal ends. It wraps ErrLost: the unreadable
// bytes may have been durable, so they must not be treated as absent, or as an unfinished write.
var errHiddenEnd = fmt.Errorf("%w, or a read error hides it", ErrLost)

// notWhole returns the error for a snapshot with damage.
func notWhole(damage error) error { return fmt.Errorf("the snapshot is %w: %w", ErrNotWhole, damage) }

// Damage is one contiguous damaged part of a file. A file can have several.
type Damage struct {
	Path   string
	Offset int64 // the offset of the first damaged byte
	Len    int64 // the number of damaged bytes
	Tail   bool  // the damage reaches the end of the file, as an unfinished write does
	What   string
	Cut    bool // an unfinished write explains the damage, so it is no sign of a loss

	unread bool // the disk reported a read error, so the bytes may be intact
}

func (d *Damage) isUnread() bool { return d.unread }

// hidesEnd returns errHiddenEnd if err is a *Damage that a read error has caused, or else nil.
func hidesEnd(err error) error {
	if d, ok := err.(*Damage); ok && d.unread {
		return fmt.Errorf("%w: %w", errHiddenEnd, d)
	}
	return nil
}

// Error names the file and the position.
func (d *Damage) Error() string {
	where := "damaged"
	if d.Tail {
		where = "damaged, or cut short, up to the end"
	}
	return fmt.Sprintf("%s: offset %d: %d bytes %s (%s)", d.Path, d.Offset, d.Len, where, d.What)
}

// Gap is a range of revisions whose changes are missing.
type Gap struct {
	After, UpTo int64
	Stated      bool // the journal itself shows that the gap contains nothing durable
}

// Error names the revisions.
func (g *Gap) Error() string {
	return fmt.Sprintf("changes after revision %d, up to %d, are missing", g.After, g.UpTo)
}
