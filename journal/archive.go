package journal

import (
	"fmt"
	"io"
	"iter"
	"path/filepath"
	"slices"
	"sync"
)

// Archive is a journal's directory for reading. It takes no lock and changes nothing, so it can be read
// while a Journal writes to the directory. It shows the files that existed when it was opened. Files
// that were dropped since then cause ErrMissing. Any goroutine may use it.
type Archive struct {
	Dir       string
	Segments  []Segment  // in the order of their creation
	Snapshots []Snapshot // sorted by revision

	disk Disk
	// the last revision known to be durable, from the file "durable" at the time of Read
	durable int64
	unread  error                        // the error from reading the file that holds the last durable revision, or nil
	newest  func() (newestRecord, error) // calls findNewest once, and caches the result
}

// Read opens a directory. It returns ErrNotJournal if the directory has no file of a journal.
func Read(dir string) (*Archive, error) { return Disk{}.Read(dir) }

// Read opens the journal in dir for reading, like the package-level Read, but on the file system d.
func (d Disk) Read(dir string) (*Archive, error) {
	// Read the last durable revision before listing the files. Otherwise a running writer could raise it
	// beyond the listed files, which would look like a loss.
	durable, unread := d.loadMark(dir)
	segs, snaps, err := d.listFiles(dir)
	if err != nil {
		return nil, err
	}
	if len(segs) == 0 && len(snaps) == 0 {
		return nil, fmt.Errorf("%s: %w: neither a segment nor a snapshot is in it", dir, ErrNotJournal)
	}
	if slices.ContainsFunc(snaps, Snapshot.isReplacement) {
		durable, unread = 0, nil // the durable mark belongs to the replaced files
	}
	a := &Archive{Dir: filepath.Clean(dir), Segments: segs, Snapshots: snaps, disk: d, durable: durable, unread: unread}
	a.newest = sync.OnceValues(a.findNewest)
	return a, nil
}

// Records yields the records whose revisions are in [from, to], in order. Problems are yielded between
// the records, with a nil record: a *Gap for each range of revisions with missing changes, after the
// *Damage that caused it, if any. A *Damage may also be the last value. Any other error ends the
// records.
func (a *Archive) Records(from, to int64) iter.Seq2[*Record, error] {
	return a.records(from, to, false)
}

// BorrowRecords yields the records in [from, to] as Records does, but reuses their memory. A record,
// with its paths, values and fields, is valid only until the next one.
func (a *Archive) BorrowRecords(from, to int64) iter.Seq2[*Record, error] {
	return a.records(from, to, true)
}

func (a *Archive) records(from, to int64, borrows bool) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		if _, err := a.readRecords(&cursor{from: from, to: to, yield: yield, borrows: borrows}); err != nil {
			yield(nil, err)
		}
	}
}

// readRecords moves c through the records. It returns the revision up to which no change after
// c.from is missing, and the error of a segment that cannot be read any further.
func (a *Archive) readRecords(c *cursor) (covered int64, err error) {
	c.from = max(c.from, 1) // revisions begin at 1
	c.at, c.covered = c.from-1, c.from-1
	var segs []*Segment
	var after *Segment // the first segment that begins after c.to
	for i := range a.Segments {
		switch s := &a.Segments[i]; {
		case s.After > c.to && (after == nil || s.After < after.After):
			after = s
		case s.After <= c.to && s.UpTo >= c.from:
			segs = append(segs, s)
		}
	}

	m := newMerger(segs, c.progress)
	m.borrows, m.skims = c.borrows, c.skims
	defer m.closeAll()
	holes := holeFinder{Archive: a}
	for {
		p, err := m.nextRecord()
		c.bad, c.source = append(c.bad, p.bad...), p.source
		c.inHole = p.rec != nil && p.rec.Rev-p.rec.Step > c.at && holes.isHole(c.at, c.bad, p.rec)
		if err == nil && p.rec == nil && c.at < c.to {
			c.reportEnd(after)
		}
		if err != nil || p.rec == nil || !c.takeRecord(p.rec, p.begun) {
			return min(c.covered, c.to), err
		}
	}
}

// cursor is a position in the records of a directory.
type cursor struct {
	from, to   int64
	progress   Progress
	yield      func(*Record, error) bool // gets a record, a *Gap or a *Damage
	onHarmless func(*Damage) bool        // if not nil, called for damage that caused no loss
	borrows    bool                      // a record is valid only until yield returns
	// skims skips the checksums and validation of records, for a caller that needs only an estimate.
	skims bool

	at      int64     // the revision of the last record
	source  source    // where the current borrowed record is on disk
	covered int64     // no change up to this revision is missing
	broken  bool      // there was a gap, so covered no longer grows
	bad     []*Damage // the damage found since the last record
	inHole  bool      // the damage in bad is in a batch that was never synced
}

func (c *cursor) takeRecord(r *Record, begun *Segment) bool {
	if !c.continueAfter(r.Rev-r.Step, begun) {
		return false
	}
	if c.at = max(c.at, r.Rev); !c.broken {
		c.covered = c.at
	}
	return r.Rev < c.from || r.Rev <= c.to && c.yield(r, nil)
}

// continueAfter reports any damage or gap before the next record or segment. The parameter after is the
// revision that this record or segment follows. If after > c.at, there is a gap. Otherwise the damage in
// c.bad was harmless: the lost records are also in another segment, or there were none. begun is the
// segment that begins here, if any.
func (c *cursor) continueAfter(after int64, begun *Segment) bool {
	bad := c.bad
	c.bad = nil
	if after <= c.at {
		for _, d := range bad {
			if c.onHarmless != nil && !c.onHarmless(d) {
				return false
			}
		}
		return true
	}

	stated := c.inHole || begun != nil && begun.After == after && begun.statesGap(c.at)
	gap := &Gap{After: c.at, UpTo: after, Stated: stated}
	for _, d := range bad {
		d.Cut = c.inHole || stated && d.Tail && !d.unread
		if !c.yield(nil, d) {
			return false
		}
	}
	c.at, c.broken = after, true
	return c.yield(nil, gap)
}

// reportEnd reports the problems after the last record. after is the next segment beyond the range,
// if there is one.
func (c *cursor) reportEnd(after *Segment) {
	if after != nil {
		c.continueAfter(after.After, after)
		return
	}
	for _, d := range c.bad {
		d.Cut = d.Tail && !d.unread
		if !c.yield(nil, d) {
			return
		}
	}
}

// Bytes returns the size of all files. Verify reads that much.
func (a *Archive) Bytes() (n int64) {
	for _, s := range a.Segments {
		n += s.Size
	}
	for _, s := range a.Snapshots {
		n += s.Size
	}
	return n
}

// BytesTo returns roughly how many bytes Archive.At reads to build the tree of a revision.
func (a *Archive) BytesTo(rev int64) (n int64) {
	var from int64
	for _, s := range slices.Backward(a.Snapshots) {
		if s.Rev <= rev {
			n, from = s.Size, s.Rev
			break
		}
	}
	for _, s := range a.Segments {
		if s.UpTo > from && s.After < rev && from < rev {
			n += s.Size
		}
	}
	return n
}

// Progress is called from time to time with the number of bytes that were read since the last call.
// If it returns an error, reading ends with that error. It may be nil.
type Progress func(bytes int64) error

// Reader returns r, and reports to p what is read from it.
func (p Progress) Reader(r io.Reader) io.Reader {
	if p == nil {
		return r
	}
	return progressReader{r, p}
}

type progressReader struct {
	io.Reader
	report Progress
}

func (m progressReader) Read(b []byte) (int, error) {
	n, err := m.Reader.Read(b)
	if told := m.report(int64(n)); err == nil {
		err = told
	}
	return n, err
}
