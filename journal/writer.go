package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/fsync"
)

// DefaultSegmentBytes is the default of Config.SegmentBytes.
const DefaultSegmentBytes = 64 << 20

// Config has the settings of a Journal.
type Config struct {
	SegmentBytes int64        // start a new segment when one has reached this size; 0 for the default
	Mode         fs.FileMode  // the permissions of new files; 0 means 0600
	Log          *slog.Logger // gets damage and write errors; required
	// Quick makes Open check only the head and the foot of a snapshot. LoadLatest still checks the whole
	// snapshot when it is needed.
	Quick bool
	// Ahead pads the open segment with zeros, which makes syncs of small batches faster: see segmentFile.
	Ahead bool
	Disk  Disk // the file system of the journal; the zero Disk is the real one
}

// Journal appends to the journal in a directory, which it keeps locked. One goroutine at a time may use
// it.
//
// It keeps appended records in memory until Commit returns nil. Then they are durable. A Commit that
// fails changes no durable data, and can be repeated. It then writes everything to a new segment,
// because the content of a file is undefined after a failed fsync.
type Journal struct {
	dir  string
	cfg  Config
	disk Disk
	lock fsenv.Lock

	head       Head         // the next segment's head; beginSegment completes it
	next       int64        // the number of the next segment
	file       *segmentFile // nil if the next Commit has to begin a segment
	path       string
	seq        int64
	version    uint32
	size       int64 // the number of durable bytes in file
	headOnly   bool  // file has no record yet
	rotateNext bool  // the next Commit has to begin a new segment
	// provisional is true from Begin until Keep or Withdraw. During that time, the snapshot that the new
	// records build on may not exist yet.
	provisional bool

	last     int64 // the revision of the last durable record, or the one passed to Begin
	lastTime int64 // the time of the last durable record, or 0 if unknown
	highest  int64 // the highest revision in any file
	pending  []*Record
	bytes    int
	buf      []byte
	mark     durableMark
	chain    chain
	syncer   *fsync.Syncer
}

// Open opens the journal in a directory, and creates both if necessary. It continues after the intact
// part. It logs damage, and changes nothing there. Error: ErrLocked.
func Open(dir string, cfg Config) (*Journal, error) {
	if cfg.SegmentBytes <= 0 {
		cfg.SegmentBytes = DefaultSegmentBytes
	}
	cfg.Mode = cmp.Or(cfg.Mode, 0o600)
	if err := cfg.Disk.makeDir(dir, cfg.Mode); err != nil {
		return nil, err
	}
	lock, err := cfg.Disk.lockDir(dir)
	if err != nil {
		return nil, err
	}

	j := &Journal{
		dir:    filepath.Clean(dir),
		cfg:    cfg,
		disk:   cfg.Disk,
		lock:   lock,
		next:   1,
		mark:   durableMark{mode: cfg.Mode, disk: cfg.Disk},
		syncer: new(fsync.Syncer),
	}

	if err := j.findState(); err != nil {
		return nil, errors.Join(err, lock.Unlock())
	}
	return j, nil
}

// createFile creates a file with exactly this mode.
func (d Disk) createFile(path string, mode fs.FileMode) (fsenv.File, error) {
	f, err := d.FS().OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil || mode == 0o600 {
		return f, err
	}
	if err := f.Chmod(mode); err != nil {
		return nil, errors.Join(err, f.Close(), d.FS().Remove(path))
	}
	return f, nil
}

// Rev returns the last durable revision or, directly after Begin, the revision passed to Begin. No
// change is missing between the preceding snapshot and this revision. 0 means that Begin must be called.
func (j *Journal) Rev() int64 { return j.last }

// Cluster returns the name and the id of the journal's cluster. They are empty before the first
// Begin.
func (j *Journal) Cluster() (name, id string) { return j.head.Cluster, j.head.Id }

// Append adds a record to the next Commit. Its revision must be higher than those before it, and
// its time is in nanoseconds since 1970. Append keeps r, and sets its Step and Unsynced.
func (j *Journal) Append(r *Record) error {
	if j.last == 0 {
		return errors.New("cannot append: the journal has no starting revision yet")
	}
	last := j.last
	if n := len(j.pending); n > 0 {
		last = j.pending[n-1].Rev
	}

	if r.Id != "" && j.highest > last {
		// A power cut can leave records after a hole. The same cluster sends the missing records again,
		// but another cluster does not, so readers would stop at the hole.
		return fmt.Errorf("cannot continue with another cluster after revision %d: a journal file already has revision %d",
			last, j.highest)
	}

	r.Step = r.Rev - last
	r.setDurableBefore(j.provenRev())
	if err := r.check(last); err != nil {
		return fmt.Errorf("cannot append: %w", err)
	}

	size := headerLen + r.SizeVT()
	if size > maxMessage {
		return fmt.Errorf("cannot append: revision %d takes %d bytes, at most %d", r.Rev, size, maxMessage)
	}
	j.pending = append(j.pending, r)
	j.bytes += size
	return nil
}

// Pending returns how many bytes Commit would write.
func (j *Journal) Pending() int { return j.bytes }

// Commit makes the appended records durable.
func (j *Journal) Commit() error {
	if len(j.pending) == 0 {
		return nil
	}
	if err := j.Sync(); err != nil {
		return err
	}
	j.SaveMark()
	return nil
}

// Sync makes the appended records durable. Unlike Commit, it does not update the file that holds the
// last durable revision. So the caller can acknowledge the records first, and call SaveMark afterwards.
func (j *Journal) Sync() error {
	if len(j.pending) == 0 {
		return nil
	}
	version := versionOf(j.pending)
	if slices.ContainsFunc(j.pending, func(r *Record) bool { return r.Id != "" }) {
		j.rotateNext = true // the batch with a recovered cluster's first record gets its own segment
	}
	if j.file != nil && (j.rotateNext || version > j.version || j.size >= j.cfg.SegmentBytes) {
		j.closeSegment()
	}
	if j.file == nil {
		if err := j.beginSegment(version); err != nil {
			return err
		}
	}

	j.buf = slices.Grow(j.buf[:0], j.bytes+len(sumBuffer{}))
	for _, r := range j.pending {
		j.buf = appendFrame(j.buf, place{j.seq, j.size + int64(len(j.buf))}, kindRecord, r)
	}

	latest := j.pending[len(j.pending)-1]
	j.highest = max(j.highest, latest.Rev) // readers may see this revision even if the write fails
	if err := writeAndSync(j.file, j.buf); err != nil {
		j.abandonSegment()
		return fmt.Errorf("%s: %w", j.path, err)
	}

	j.size += int64(len(j.buf))
	j.last, j.lastTime, j.head.Changed = latest.Rev, latest.Time, latest.changedAfter(j.head.Changed)
	j.head.Gap, j.headOnly = false, false
	for _, r := range j.pending {
		if r.Id != "" {
			j.head.Id, j.rotateNext = r.Id, true
		}
	}
	j.clearPending()
	return nil
}

// maxSpare is the size in bytes up to which each of Journal.buf and Journal.pending is kept for the next
// batch.
const maxSpare = 4 << 20

// clearPending empties the list of records that wait for a commit, and frees buffers that have grown too
// large.
func (j *Journal) clearPending() {
	clear(j.pending)
	j.pending, j.bytes = j.pending[:0], 0
	if cap(j.buf) > maxSpare {
		j.buf = nil
	}
	if cap(j.pending) > maxSpare/8 {
		j.pending = nil
	}
}

// SaveMark writes the last durable revision to the file "durable" (the durable mark), at most once a
// second. Readers use that file to tell lost data from an unfinished write.
func (j *Journal) SaveMark() { j.SaveMarkEvery(markInterval) }

// SaveMarkEvery writes the last durable revision to the file "durable", as SaveMark does, but at most
// once per interval.
func (j *Journal) SaveMarkEvery(interval time.Duration) {
	if j.provisional {
		return // Withdraw may still remove the records since Begin
	}
	j.warnOfMark(j.mark.advance(j.dir, j.last, time.Now(), interval))
}

// warnOfMark logs err, if it is not nil, as a failure to write the file with the last durable revision.
// The journal works without that file.
func (j *Journal) warnOfMark(err error) {
	if err != nil {
		j.cfg.Log.Warn("cannot record the durable revision", "err", err)
	}
}

// Close closes the journal. Records that were not committed are lost.
func (j *Journal) Close() error {
	j.closeSegment()
	j.syncer.Close()
	j.warnOfMark(j.mark.saveFile(j.dir))
	return j.lock.Unlock()
}

// Begin makes the journal continue after revision rev of a cluster. The caller has to save a snapshot of
// rev in the directory (see SnapshotPath). The changes between the last record and rev are missing.
// Begin drops records that were not committed. When the snapshot exists call Keep, otherwise Withdraw.
func (j *Journal) Begin(name, id string, rev int64) error {
	if rev < j.Highest() {
		return fmt.Errorf("%s: cannot begin at revision %d: the journal already has revision %d", j.dir, rev, j.Highest())
	}
	if err := j.reviveFolder(); err != nil {
		return err
	}

	// Rewrite the durable mark, since its file may have been deleted with the directory.
	j.warnOfMark(j.mark.syncFile(j.dir))

	j.closeSegment()
	j.pending, j.bytes, j.provisional = nil, 0, true
	j.head = Head{Version: formatVersion, Cluster: name, Id: id, Gap: true}
	j.last, j.lastTime = rev, 0
	j.chain = chain{}
	return nil
}

// Keep confirms the last Begin, after its snapshot was saved.
func (j *Journal) Keep() { j.provisional = false }

// Withdraw reverts a Begin without Keep, and removes the segments since then, which are useless
// without the snapshot. After that Begin must be called again.
func (j *Journal) Withdraw() error {
	if !j.provisional {
		return nil
	}
	j.closeSegment()
	j.pending, j.bytes, j.last = nil, 0, 0
	var err error
	for _, p := range slices.Backward(j.chain.parts) { // the segment that records the gap is removed last
		err = errors.Join(err, j.disk.FS().Remove(p.path))
	}
	j.Keep()
	return errors.Join(err, j.disk.syncDir(j.dir))
}

// beginSegment creates a segment. It renames the file after the head is durable, so each segment
// has a head.
func (j *Journal) beginSegment(version uint32) error {
	seq := j.next
	j.next++ // a name that failed is not used again
	path := filepath.Join(j.dir, nameSegment(seq, j.last, j.highest))
	created, err := j.disk.createFile(path+tempSuffix, j.cfg.Mode)
	if err != nil {
		return err
	}
	f := &segmentFile{File: created, syncer: j.syncer, ahead: j.cfg.Ahead}

	head := Head{
		Version: version,
		Cluster: j.head.Cluster,
		Id:      j.head.Id,
		Rev:     j.last,
		Time:    j.lastTime,
		Changed: j.head.Changed,
		Gap:     j.head.Gap,
		Last:    j.provenRev(),
	}
	if head.Gap {
		head.Last = j.mark.rev
	}

	b := appendFrame(nil, place{seq: seq}, kindHead, &head)
	if err = writeAndSync(f, b); err == nil {
		err = j.disk.FS().Rename(path+tempSuffix, path)
	}
	if err == nil {
		err = j.disk.syncDir(j.dir)
	}
	if err != nil {
		_ = f.Close()
		// At most one of the two files exists. Errors are ignored, since a head without records is
		// harmless.
		_ = j.disk.FS().Remove(path + tempSuffix)
		_ = j.disk.FS().Remove(path)
		return fmt.Errorf("%s: %w", path, err)
	}

	j.file, j.path, j.seq, j.version, j.size, j.headOnly, j.rotateNext = f, path, seq, version, int64(len(b)), true,
		false
	j.chain.add(path, j.last)
	return nil
}

// writeAndSync appends b to f, and makes it durable.
func writeAndSync(f *segmentFile, b []byte) error {
	if _, err := f.Write(b); err != nil {
		return err
	}
	return f.Sync()
}

// makeDir creates a directory with its parents, and makes all of them durable. It always syncs all
// parents, because an earlier process may have been killed between creating a directory and syncing the
// parent.
func (d Disk) makeDir(dir string, mode fs.FileMode) error {
	if err := d.FS().MkdirAll(dir, 0o700|mode|mode&0o444>>2); err != nil {
		// The mode above lets users who may read the files also enter the directory.
		return err
	}

	dir, err := d.FS().Resolve(dir)
	if err != nil {
		return err
	}

	for parent := filepath.Dir(dir); parent != dir; dir, parent = parent, filepath.Dir(parent) {
		if err := d.syncFile(parent); err != nil && !cannotSync(err) {
			return err
		}
	}
	return nil
}

// cannotSync reports whether err, from syncing a directory, can be ignored. That is the case if we may
// not read the directory, so that no process of ours created anything in it, or if its file system does
// not sync directories.
func cannotSync(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)
}

// abandonSegment closes a segment after a write error. It tries to remove the part that is not
// durable, because the disk may be full. The next segment will have all of it.
func (j *Journal) abandonSegment() {
	var err error
	if j.headOnly {
		// If the removal of a provisional segment fails, it stays in the chain for Withdraw to remove.
		if err = j.disk.FS().Remove(j.path); err == nil || !j.provisional {
			j.chain.remove(j.path)
		}
	} else {
		err = j.file.Truncate(j.size)
	}
	if err != nil {
		j.cfg.Log.Warn("cannot truncate a partial write; this is harmless", "path", j.path, "err", err)
	}
	j.closeSegment()
}

// closeSegment closes the current segment. It only logs an error, since all committed records are
// already durable.
func (j *Journal) closeSegment() {
	if j.file == nil {
		return
	}
	if err := j.file.Close(); err != nil {
		j.cfg.Log.Warn("cannot close a segment", "path", j.path, "err", err)
	}
	j.file = nil
}

// Rotate makes the next Commit begin a new segment.
func (j *Journal) Rotate() { j.rotateNext = true }
