package compare

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// Computing a digest holds a view, which keeps overwritten files in memory. So the work is done in a
// burst with short pauses, and a longer idle period follows.
const (
	slice      = 250 * time.Microsecond // CPU time between two pauses
	burstRatio = 20                     // elapsed time of a digest, as a multiple of its CPU time
	roundRatio = 100                    // time between rounds, as a multiple of their CPU time: 1 % of a core
	blockBytes = 32 << 10               // bytes buffered for each update of the checksum
)

// workFor estimates the CPU time of a digest: see BenchmarkDigest. A measured time would include
// the stalls of the machine, and multiply them.
func workFor(files int, bytes int64) time.Duration {
	const perFile, bytesPerNanosecond = 300 * time.Nanosecond, 3
	return time.Duration(files)*perFile + time.Duration(bytes/bytesPerNanosecond)
}

// pacedDigest returns the digest of a view, unless ctx ends first.
func pacedDigest(ctx context.Context, v store.View) (sum uint32, err error) {
	sum = digest(v, func(work time.Duration) bool { return wait.Sleep(ctx, work*(burstRatio-1)) })
	return sum, ctx.Err()
}

// digest returns a checksum of all files. It calls pause after each slice of work, and gives up if that
// returns false. The result is part of the peer protocol: see request.Method.
//
// Some files count only by their paths, since they can differ between correct nodes. At a past revision,
// a session file shows whichever renewal the node still remembers. The text in ctl.Err depends on the
// node's release.
func digest(v store.View, pause func(work time.Duration) bool) (sum uint32) {
	table := crc32.MakeTable(crc32.Castagnoli)
	block := make([]byte, 0, 2*blockBytes)
	var work time.Duration
	var pathOnly store.File
	v.FilesWithFields(func(f *store.File) bool {
		if store.IsSession(f.Path) || f.Path == ctl.Err {
			pathOnly.Path = f.Path
			f = &pathOnly
		}
		for _, n := range [...]int64{
			int64(len(f.Path)), int64(len(f.Fields)), int64(len(f.Value)), f.Rev, f.Created, f.Writes,
		} {
			block = binary.LittleEndian.AppendUint64(block, uint64(n))
		}
		block = append(append(block, f.Path...), f.Fields...)
		if len(block)+len(f.Value) < blockBytes {
			block = append(block, f.Value...)
		} else {
			sum = crc32.Update(crc32.Update(sum, table, block), table, f.Value)
			block = block[:0]
		}

		work += workFor(1, int64(store.EntryWeight+len(f.Path)+len(f.Value)))
		if work < slice {
			return true
		}
		done := work
		work = 0
		return pause(done)
	})
	return crc32.Update(sum, table, block)
}
