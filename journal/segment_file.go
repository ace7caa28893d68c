package journal

import (
	"errors"
	"os"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/sys/fsync"
)

// segmentFile is a segment on a disk that is being written.
//
// When a file becomes longer, its new size has to be synced as well, which takes longer than the content
// alone. With Config.Ahead, a short batch is therefore followed by zero padding, which the next batches
// overwrite. A segment that was not closed may end with such zeros.
type segmentFile struct {
	fsenv.File
	syncer  *fsync.Syncer
	ahead   bool
	content int64 // the file's length without the zero padding
	length  int64 // the file's length with the zero padding
	grown   bool  // the file has become longer since the last sync
	written int   // bytes written since the last sync
}

// shortBatch is the size in bytes up to which a batch is written and synced by the method with the
// lowest latency. Such a batch has only a few writes, whose clients are waiting. Larger batches use the
// ordinary sync, during which the program can prepare the next batch.
const shortBatch = 4 << 10

// maxZeros is the maximum zero padding after a segment's content, in bytes.
const maxZeros = 64 << 10

const page = 4 << 10

var zeros [maxZeros]byte

// Write adds to the content.
func (f *segmentFile) Write(b []byte) (n int, err error) {
	short := f.written+len(b) <= shortBatch
	if direct, ok := f.File.(*os.File); ok && short {
		n, err = f.syncer.WriteShort(direct, b, f.content)
	} else {
		n, err = f.File.WriteAt(b, f.content)
	}

	f.written += n
	f.content += int64(n)
	if f.content <= f.length {
		return n, err
	}

	f.length, f.grown = f.content, true
	if f.ahead && short && err == nil {
		f.addZeros()
	}
	return n, err
}

// addZeros pads the content with up to maxZeros zero bytes. It ignores errors, since a nearly full disk
// may still have room for the next batch. It writes one page at a time: Linux caches a larger write in
// one folio (a group of pages), and would count all of it as dirty after each later batch.
func (f *segmentFile) addZeros() {
	for end := f.content + maxZeros; f.length < end; {
		added, err := f.File.WriteAt(zeros[:min(page-f.length%page, end-f.length)], f.length)
		if f.length += int64(added); err != nil {
			return
		}
	}
}

// Sync makes the content durable.
func (f *segmentFile) Sync() error {
	short, grown := f.written <= shortBatch, f.grown
	f.written, f.grown = 0, false
	direct, ok := f.File.(*os.File)
	switch {
	case !ok:
		return f.File.Sync()
	case short && !grown:
		return f.syncer.SyncShortContent(direct)
	case short:
		return f.syncer.SyncShort(direct)
	}
	return f.syncer.Sync(direct)
}

// Truncate shortens the content.
func (f *segmentFile) Truncate(size int64) error {
	err := f.File.Truncate(size)
	if err == nil {
		f.content, f.length = size, size
	}
	return err
}

// Close removes the zeros after the content, and closes the file.
func (f *segmentFile) Close() error {
	var err error
	if f.length > f.content {
		err = f.File.Truncate(f.content)
	}
	return errors.Join(err, f.File.Close())
}

// contentSize returns the length of a segment without zeros at its end. It grows with each record.
func (d Disk) contentSize(path string, size int64) (int64, error) {
	f, err := d.openFile(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	from := max(0, size-maxZeros)
	b := make([]byte, size-from)
	n, err := f.ReadAt(b, from)
	for b = b[:n]; len(b) > 0 && b[len(b)-1] == 0; {
		b = b[:len(b)-1]
	}

	if n > 0 {
		err = nil // the file may have become shorter
	}
	return from + int64(len(b)), err
}
