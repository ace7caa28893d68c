package peer

import (
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/peer/internal/handles"
)

// openReads holds the linearizable reads that wait for consensus to confirm that this node's tree is
// current.
type openReads struct {
	batches handles.Table[[]api.Reader]
	spare   [][]api.Reader // empty buffers
	answers *answers
}

// begin asks consensus for one read point, which all reads of the turn share.
func (o *openReads) begin(now int64, rs []api.Reader, m *consensus.Machine) {
	if len(rs) == 0 {
		return
	}
	var buf []api.Reader
	if n := len(o.spare); n > 0 {
		buf, o.spare = o.spare[n-1], o.spare[:n-1]
	}
	m.Read(now, o.batches.Put(append(buf, rs...)))
}

// finish answers the clients of a read that consensus has finished.
func (o *openReads) finish(d *consensus.Done) {
	var err error
	if d.Status != consensus.OK {
		err = api.ErrNoQuorum
	}
	o.answer(o.batches.Take(d.Key), err)
}

// end answers all reads because the node ends. rest are those that no turn has taken.
func (o *openReads) end(rest []api.Reader) {
	for _, rs := range o.batches.Slots() {
		o.answer(rs, api.ErrNoQuorum)
	}
	o.answer(rest, api.ErrNoQuorum)
}

func (o *openReads) answer(rs []api.Reader, err error) {
	for _, r := range rs {
		r.ReadReady(err)
		o.answers.markForFlush(r)
	}
	if cap(rs) <= keepClients && len(o.spare) < keepBuffers {
		o.spare = append(o.spare, resetSlice(rs))
	}
}

// readsSampled says that the latency of one in 8 batches of reads is measured, because reading the clock
// takes a tenth of a microsecond.
const readsSampled = 8

// timedReader measures how long a batch of reads waits for its read point and its answers.
type timedReader struct {
	api.Reader
	since int64
	now   func() int64
	times *tally.Histogram
}

// ReadReady answers the reads.
func (r *timedReader) ReadReady(err error) {
	r.Reader.ReadReady(err)
	r.times.Add(time.Duration(r.now()-r.since), 1)
}

// ReadCurrent answers the reads that need no read point.
func (r *timedReader) ReadCurrent(files api.CurrentFiles) (done bool) {
	reader, ok := r.Reader.(api.FileReader)
	if !ok || !reader.ReadCurrent(files) {
		return false
	}
	r.times.Add(time.Duration(r.now()-r.since), 1)
	return true
}
