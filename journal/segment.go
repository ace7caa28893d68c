package journal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/store"
)

// Head reads the first frame of a segment. A *Damage or ErrNotJournal means that the head is
// unreadable. The records after it may still be readable.
func (s *Segment) Head() (*Head, error) {
	f, err := s.disk.openFile(s.Path)
	if err != nil {
		return nil, asMissing(err)
	}
	defer f.Close()
	return readHead(scanFile(f, s.Path, s.Seq, nil))
}

// statesGap reports whether the segment's head records a gap before the segment, and shows that no
// revision above the given one had been durable. The gap then lost no durable data.
func (s *Segment) statesGap(at int64) bool {
	h, err := s.Head()
	return err == nil && h.Gap && at >= h.Last
}

func readHead(sc *scanner) (*Head, error) {
	kind, msg, err := sc.nextFrame()
	switch {
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%s: %w: it is empty", sc.path, ErrNotJournal)
	case err != nil:
		return nil, err
	case kind != kindHead:
		return nil, fmt.Errorf("%s: %w: it has no head", sc.path, ErrNotJournal)
	}
	return parseHead(msg, sc.path)
}

func parseHead(msg []byte, path string) (*Head, error) {
	h := new(Head)
	if err := h.UnmarshalVT(msg); err != nil {
		return nil, fmt.Errorf("%s: %w: %w", path, ErrNotJournal, err)
	}
	if err := checkVersion(h.Version, path); err != nil {
		return nil, err
	}
	return h, nil
}

// visitRecords calls visit with each intact record of the segment, until visit returns false. A
// record is valid until visit returns.
func (s *Segment) visitRecords(p Progress, visit func(*Record) bool) error {
	_, err := s.visitToEnd(p, visit)
	return err
}

// visitToEnd is like visitRecords, but also returns hidden, which is errHiddenEnd if a read error
// follows the last record.
func (s *Segment) visitToEnd(p Progress, visit func(*Record) bool) (hidden, err error) {
	r, err := s.openReader(p)
	if err != nil {
		return nil, err
	}
	defer r.close()
	r.borrowed = new([2]borrowedRecord)

	for {
		switch rec, err := r.nextRecord(); {
		case err == nil:
			if hidden = nil; !visit(rec) {
				return nil, nil
			}
		case errors.Is(err, io.EOF):
			return hidden, nil
		case !isDamage(err):
			return nil, err
		case hidden == nil:
			hidden = hidesEnd(err)
		}
	}
}

// segmentReader reads the records of a segment one by one.
type segmentReader struct {
	f    fsenv.File // nil if the file is gone
	sc   *scanner
	last int64 // the revision of the last record

	// borrowed, if not nil, holds two reusable records. They alternate, because a merger reads one record
	// ahead.
	borrowed *[2]borrowedRecord
	turn     int
	source   source // where the latest borrowed record is on disk
}

func (s *Segment) openReader(p Progress) (*segmentReader, error) {
	f, err := s.disk.openFile(s.Path)
	if s.newest && errors.Is(err, os.ErrNotExist) && !s.mayBePruned() {
		// The writer has discarded the segment, for example after a write error.
		return &segmentReader{sc: newScanner(strings.NewReader(""), s.Path, s.Seq), last: s.After}, nil
	}
	if err != nil {
		return nil, asMissing(err)
	}
	return &segmentReader{f: f, sc: scanFile(f, s.Path, s.Seq, p), last: s.After}, nil
}

// mayBePruned reports whether Prune may have removed the segment. Prune keeps a segment that has records,
// unless the directory has a snapshot that is later than the segment's start.
func (s *Segment) mayBePruned() bool {
	_, snaps, err := s.disk.listFiles(filepath.Dir(s.Path))
	return err != nil || len(snaps) > 0 && snaps[len(snaps)-1].Rev > s.After
}

// asMissing turns the error for a file that no longer exists into ErrMissing.
func asMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: it was dropped while the folder was read: %w", ErrMissing, err)
	}
	return err
}

func (r *segmentReader) close() {
	if r.f != nil {
		r.f.Close()
	}
}

// nextRecord returns the next record, a *Damage, io.EOF, or another error.
func (r *segmentReader) nextRecord() (*Record, error) {
	for {
		kind, msg, err := r.sc.nextFrame()
		if err != nil {
			return nil, err
		}

		var rec *Record
		switch kind {
		case kindHead:
			if _, err := parseHead(msg, r.sc.path); err != nil {
				return nil, err
			}
			continue
		case kindRecord:
			if rec, err = r.decodeRecord(msg); err == nil && !r.sc.skims {
				err = rec.check(r.last)
			}
		default:
			err = fmt.Errorf("a frame of kind %q", kind)
		}

		if err != nil {
			return nil, r.sc.frameDamage(msg, err)
		}
		r.last, r.turn = rec.Rev, 1-r.turn
		return rec, nil
	}
}

func (r *segmentReader) decodeRecord(msg []byte) (*Record, error) {
	if r.borrowed != nil {
		b := &r.borrowed[r.turn]
		err := b.decode(msg)
		r.source = source{b.msg, r.sc.path, r.sc.last.offset}
		return &b.Record, err
	}
	rec := new(Record)
	return rec, rec.UnmarshalVT(msg)
}

// check returns an error if a record is invalid, or cannot follow revision last.
func (r *Record) check(last int64) error {
	if r.Rev <= last || r.Step < 1 {
		return fmt.Errorf("record %d is not above the previous revision %d", r.Rev, max(last, r.Rev-r.Step))
	}
	if expected := r.Rev - r.Step; expected < last {
		return fmt.Errorf("record %d expects the previous revision %d, but that is %d", r.Rev, expected, last)
	}
	if len(r.Changes) == 0 {
		return fmt.Errorf("revision %d without a change", r.Rev)
	}

	for _, c := range r.Changes {
		if c == nil {
			return fmt.Errorf("revision %d: an empty change", r.Rev)
		}
		if c.Rev < 0 || c.Rev > r.Rev {
			return fmt.Errorf("revision %d: a file of revision %d", r.Rev, c.Rev)
		}
		if err := checkFile(c.Path, c.Value, c.Fields); err != nil {
			return fmt.Errorf("revision %d: %w", r.Rev, err)
		}
	}
	return nil
}

func checkFile(path string, value, fields []byte) error {
	if len(value) > store.MaxValue || len(fields) > store.MaxFields {
		return fmt.Errorf("%w: %d bytes of %.80q, and %d about its change",
			store.ErrValueTooLarge, len(value), path, len(fields))
	}
	return store.CheckStoredPath(path)
}

func isDamage(err error) bool { return errors.As(err, new(*Damage)) }
