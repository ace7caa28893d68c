package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/wire"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// ErrMalformed reports that a sender does not keep to the protocol.
var ErrMalformed = errors.New("malformed")

var errNotAhead = errors.New("the sender is not ahead of this node")

// Builder builds a store from a tree.
type Builder func(*Tree) (*store.Store, error)

// Fetch asks the node at addr for a snapshot of a revision above the given one, and builds a store from
// it as it arrives. Then it applies the entries that were learned meanwhile. This takes long.
//
// base is a tree that this node has, or nil. If the other node's history confirms it as an earlier
// state, the Tree that build gets is not whole.
func Fetch(
	ctx context.Context,
	addr string,
	me *handshake.Identity,
	above int64,
	base *store.Store,
	build Builder,
) (*State, error) {
	mine := me.Hello()
	mine.Snapshot, mine.Base = true, baseOf(base)
	var s *State
	err := fetchFrom(ctx, addr, me, mine, func(in *fetch, hello *proto.Hello) error {
		st, err := in.receive(above, true, func(t *Tree) (*store.Store, error) {
			t.Sender = hello.Id
			return build(t)
		})
		if err == nil {
			// Check that consensus could start from the received state.
			_, err = consensus.New(consensus.Config{Self: me.ID, Alpha: me.Alpha}, in.delta.state)
		}
		s = &State{
			Store:         st,
			Consensus:     in.delta.state,
			From:          addr,
			FirstCommit:   in.firstCommit,
			Bytes:         in.bytes,
			SecretChanges: hello.SecretChanges,
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// fetchFrom asks the node at addr for a snapshot, and calls receive to read it.
func fetchFrom(
	ctx context.Context,
	addr string,
	me *handshake.Identity,
	mine *proto.Hello,
	receive func(*fetch, *proto.Hello) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, MaxTime)
	defer cancel()
	conn, hello, err := handshake.Dial(ctx, addr, me, mine)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	in := fetch{conn: conn, hasBase: mine.Base != nil, stall: time.AfterFunc(maxStall, func() { conn.Close() })}
	defer in.stall.Stop()
	if err := receive(&in, hello); err != nil {
		return fmt.Errorf("a snapshot from %s: %w", addr, err)
	}
	return nil
}

// fetch is a snapshot that is being fetched.
type fetch struct {
	conn        *proto.Conn
	stall       *time.Timer
	hasBase     bool // the request asked only for the changes since a tree that this node has
	tree        Tree
	firstCommit int64 // the lowest possible revision of a new cluster's first change; 0 if that is past
	begun       time.Time
	delta       delta

	memory     wire.Chunk // reusable buffers for the files and changes of a chunk
	size       int64      // bytes of all files or changes so far
	bytes      int64      // bytes of all frames so far
	complete   bool       // all files or changes have come
	digest     uint32     // checksum of the sender's tree; set after the last change
	outcomes   []byte     // the encoded outcomes of recent writes, as received so far
	onComplete func()     // called when all files have come
	failed     error      // why the files ended too soon
}

// receive builds a store from the files. If withDeltas is set, it also applies the log entries that the
// sender learns meanwhile. A recovery takes the tree without them.
func (in *fetch) receive(above int64, withDeltas bool, build Builder) (*store.Store, error) {
	if err := in.receiveHead(above); err != nil {
		return nil, err
	}
	if withDeltas {
		return in.buildWithDeltas(build)
	}
	in.onComplete = func() { in.conn.Close() }
	return in.buildTree(build)
}

// buildTree builds a store from the files as they come.
func (in *fetch) buildTree(build Builder) (*store.Store, error) {
	st, err := build(&in.tree)
	if err == nil {
		for range in.receiveChunks(false) { // discard the chunks that build has not read
		}
	}
	in.tree = Tree{} // its files are in the store by now
	if in.failed != nil {
		return nil, in.failed // the store lacks files, whatever build returned
	}
	return st, err
}

// receiveChunks receives the files or changes that are still to come. Each chunk is valid until the next
// one, unless keep is set.
func (in *fetch) receiveChunks(keep bool) iter.Seq[wire.Chunk] {
	return func(yield func(wire.Chunk) bool) {
		for more := in.failed == nil; more && !in.complete; {
			c, err := in.receiveChunk(in.memory, keep)
			if err != nil {
				in.failed = err
				return
			}
			in.memory = c
			more = yield(c)
			if in.complete = c.Done; c.Done {
				in.digest = c.Digest
				in.onComplete()
			}
		}
	}
}

// receiveFiles is like receiveChunks, but yields only the files of each chunk.
func (in *fetch) receiveFiles(keep bool) iter.Seq[[]store.File] {
	return func(yield func([]store.File) bool) {
		for c := range in.receiveChunks(keep) {
			if keep && len(c.Files) > 0 {
				in.memory.Files = make([]store.File, 0, len(c.Files)) // most chunks have the same size
			}
			if !yield(c.Files) {
				return
			}
		}
	}
}

// readFrame returns the next frame. Its bytes are valid until the next call.
func (in *fetch) readFrame() ([]byte, error) {
	b, err := handshake.ReadFrame(in.conn)
	if err == nil {
		in.bytes += int64(len(b))
		in.stall.Reset(maxStall)
	}
	return b, err
}

// receiveHead receives the first frame.
func (in *fetch) receiveHead(above int64) error {
	b, err := in.readFrame()
	if err != nil {
		return err
	}

	head := new(proto.SnapshotChunk)
	if err := head.UnmarshalVT(b); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}

	in.begun, in.firstCommit = time.Now(), head.Begins
	in.tree = Tree{
		Applied: head.Applied, Rev: head.Rev, chunks: in.receiveFiles(false), from: in,
		missed: head.Missed, whyWhole: head.WhyWhole,
	}
	in.delta.state = consensus.State{Applied: head.Applied, Configs: decodeConfigs(head.Configs)}
	switch {
	case len(head.Configs) == 0, head.Missed != nil && !in.hasBase:
		return ErrMalformed
	case head.Applied <= above:
		return errNotAhead
	}
	return nil
}

// receiveChunk receives another frame. Its files and changes reuse the slices of old, and are valid
// until the next call unless keep is set. Entries are added to the delta.
func (in *fetch) receiveChunk(old wire.Chunk, keep bool) (c wire.Chunk, err error) {
	b, err := in.readFrame()
	if err != nil {
		return c, err
	}
	if keep {
		b = bytes.Clone(b)
	}

	if c, err = wire.DecodeChunk(b, old); err != nil {
		return c, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if c.Learned != nil {
		in.delta.lag = lagOf(time.Since(in.begun), c.Learned.Sent)
		return c, in.delta.add(c.Learned, in.size)
	}
	if len(c.Outcomes) > 0 && !in.complete {
		if in.outcomes = append(in.outcomes, c.Outcomes...); len(in.outcomes) > store.MaxOutcomesLen {
			return c, fmt.Errorf("%w: the table of recent write results is too large", ErrMalformed)
		}
	}
	in.size += int64(len(b))
	return c, nil
}

func decodeConfigs(list []*proto.Membership) (configs []consensus.Membership) {
	for _, ms := range list {
		configs = append(configs, consensus.Membership{From: ms.From, Members: ms.Members})
	}
	return configs
}

// delta holds the entries that were learned after a snapshot, or after the delta before, ordered by
// seqn.
type delta struct {
	learned []*proto.Learned // the batches as received; one flat list would be copied as it grows
	bytes   int64
	state   consensus.State // the state after the entries; Configs is nil until the sender reaches the end of its log
	rounds  int             // how often the sender reached the end of its log within this delta
	lag     time.Duration   // how late the delta's last frame arrived: see lagOf
}

// minDeltaBytes is how many bytes of log entries the receiver may buffer, however small the tree is.
const minDeltaBytes = 256 << 20

// maxDeltaBytes returns how many bytes of entries the receiver may buffer, given the total size of the
// files. A delta may take as much memory as the files. So a connection is fast enough if it carries two
// to three times the rate of writes, however large the tree is.
func maxDeltaBytes(files int64) int64 { return max(minDeltaBytes, files) }

// entryOverhead is the memory that an entry takes in addition to its mutation.
const entryOverhead = 48

func entrySize(mutation []byte) int64 { return int64(len(mutation)) + entryOverhead }

var errDeltaTooBig = errors.New("the writes made during the snapshot's transfer exceed the buffer")

// add appends log entries to the delta. files is the size of the files received so far, which determines
// the delta's size limit.
func (b *delta) add(l *proto.Learned, files int64) error {
	if len(l.Seqns) != len(l.Mutations) {
		return fmt.Errorf("%w: %d sequence numbers for %d mutations", ErrMalformed, len(l.Seqns), len(l.Mutations))
	}
	last := b.state.Applied
	for i, seqn := range l.Seqns {
		if seqn <= last {
			return fmt.Errorf("%w: sequence number %d is out of order after %d", ErrMalformed, seqn, last)
		}
		last = seqn
		b.bytes += entrySize(l.Mutations[i])
	}

	if l.Applied < last {
		return fmt.Errorf("%w: the applied revision went back to %d from %d", ErrMalformed, l.Applied, last)
	}
	if room := maxDeltaBytes(files); b.bytes > room {
		return fmt.Errorf("%w: %d bytes, and %d is the limit", errDeltaTooBig, b.bytes, room)
	}
	if len(l.Seqns) > 0 {
		b.learned = append(b.learned, l)
	}

	b.state = consensus.State{Applied: l.Applied, Configs: decodeConfigs(l.Configs)}
	if b.state.Configs != nil {
		b.rounds++
	}
	return nil
}

// applyTo applies all entries to a store, and releases them.
func (b *delta) applyTo(st *store.Store) {
	var entries []store.Entry
	for i, l := range b.learned {
		entries = entries[:0]
		for j, seqn := range l.Seqns {
			entries = append(entries, store.Entry{Seqn: seqn, Mutation: l.Mutations[j]})
		}
		b.learned[i] = nil
		st.Apply(entries, entries[len(entries)-1].Seqn, nil)
	}
	st.Apply(nil, b.state.Applied, nil)
}

// lastDeltaRounds decides when the receiver of a snapshot has caught up. The sender sends its new log
// entries in rounds, one each deltaPause. A backlog of at most this many rounds is applied in a moment.
// The tree is then some tens of milliseconds old, and other nodes keep the log for seconds.
const lastDeltaRounds = 2

// A slow connection can buffer log entries that were sent long ago. So the receiver of a snapshot has
// caught up only when entries arrive at most maxLag late. After maxCatchUp it drops that condition.
const (
	maxLag     = 50 * time.Millisecond
	maxCatchUp = 10 * time.Second
)

// lagOf returns how long the latest frame was on its way, compared with the first frame of the snapshot.
// sinceFirst is the time since the first frame came, and sent is the sender's time between the first and
// the latest frame, in milliseconds.
func lagOf(sinceFirst time.Duration, sent int64) time.Duration {
	return sinceFirst - time.Duration(sent)*time.Millisecond
}

// buildWithDeltas builds a store from the files, and applies the entries that are learned
// meanwhile. It repeats this with the entries that are learned while it applies others, until few
// are left.
func (in *fetch) buildWithDeltas(build Builder) (*store.Store, error) {
	deltas := make(chan delta)
	var lost error // the error that ended the stream of log entries
	in.onComplete = func() {
		go func() { // keep receiving while the store is being finished
			lost = in.receiveDeltas(deltas)
			close(deltas)
		}()
	}

	st, err := in.buildTree(build)
	if err == nil {
		err = st.RestoreOutcomes(in.outcomes) // needed to skip retried writes among the entries
	}
	if err != nil {
		in.conn.Close() // ends receiveDeltas
	}
	if !in.complete {
		return nil, err
	}

	for d := range deltas {
		if err == nil {
			d.applyTo(st)
		}
	}
	return st, cmp.Or(err, lost)
}

// receiveDeltas receives entries, and passes them on whenever the delta before them was applied.
func (in *fetch) receiveDeltas(deltas chan<- delta) error {
	begun := time.Now()
	for {
		if _, err := in.receiveChunk(wire.Chunk{}, false); err != nil {
			return err
		}
		if in.delta.state.Configs == nil {
			continue // the sender has more entries in this round
		}

		select {
		case deltas <- in.delta:
			last := in.delta.rounds <= lastDeltaRounds && (in.delta.lag <= maxLag || time.Since(begun) > maxCatchUp)
			in.delta = delta{state: in.delta.state}
			if last {
				return nil
			}
		default: // the delta before is still being applied
		}
	}
}
