package snapshot

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Copies tracks the snapshots that a node is sending to other nodes. A node that leaves waits for them
// to finish.
type Copies struct {
	now     func() int64  // the time by the monotonic clock
	sending chan struct{} // has an element for each snapshot that is being sent
	latest  atomic.Int64  // when a snapshot was last requested or a chunk sent, in monotonic time
	refused atomic.Bool   // the cluster ends with this node, so no node may take its tree
}

// NewCopies returns a Copies that reads the time from now.
func NewCopies(now func() int64) *Copies {
	return &Copies{now: now, sending: make(chan struct{}, maxSending)}
}

// Begin returns these errors.
var (
	ErrTooMany     = errors.New("too many snapshots are being sent")
	errClusterEnds = errors.New("the cluster's last node is shutting down")
)

// Begin registers a snapshot that is about to be sent, or returns why it is refused. After success the
// caller must call End.
func (c *Copies) Begin() error {
	if c.touch(); c.refused.Load() {
		return errClusterEnds
	}
	select {
	case c.sending <- struct{}{}:
		return nil
	default:
		return ErrTooMany
	}
}

// End ends a snapshot that Begin has counted.
func (c *Copies) End() { <-c.sending }

// touch records that another node is fetching a snapshot right now.
func (c *Copies) touch() { c.latest.Store(c.now()) }

// Last returns when another node was last fetching a snapshot, or now if a transfer is in progress.
func (c *Copies) Last(now int64) int64 {
	if len(c.sending) > 0 {
		return now
	}
	return c.latest.Load()
}

// Refuse refuses the tree to all nodes until Allow. It reports whether it was refused before.
func (c *Copies) Refuse() (before bool) { return c.refused.Swap(true) }

// Allow lets other nodes fetch snapshots again after a call of Refuse.
func (c *Copies) Allow() { c.refused.Store(false) }

// Moment is the tree and the membership at one revision, to be sent as a snapshot.
type Moment struct {
	View    store.View
	Configs []consensus.Membership // the current membership, and those that are yet to take effect
	// FirstCommit is the lowest revision that the first change of a new cluster can have, or 0 if the
	// members have agreed on a change already.
	FirstCommit int64
	// Urgent reports whether to send at full speed, even if that slows down clients. nil means always.
	Urgent  func() bool
	Offered bool // the snapshot is for a recovery, so the table of recent writes' results is left out

	missed   *missed // the changes to send in place of the files; nil: all files are sent
	whyWhole string
}

// Learned returns the entries after a seqn. It returns nil if the log no longer has them, and an
// error if the node has ended.
type Learned func(after int64) (*proto.Learned, error)

// LearnedSince returns the entries that a machine keeps after a seqn, as many as fit into a chunk,
// or nil if it no longer has them. applied is the revision of the store.
func LearnedSince(m *consensus.Machine, applied, after int64) *proto.Learned {
	entries, to, ok := m.Log(after+1, chunkBytes)
	if !ok {
		return nil
	}
	learned := &proto.Learned{Applied: to}
	for _, e := range entries {
		learned.Seqns = append(learned.Seqns, e.Seqn)
		learned.Mutations = append(learned.Mutations, e.Value)
	}
	if to == applied {
		learned.Configs = encodeConfigs(m.Configs())
	}
	return learned
}

// Send sends the snapshot m, and then the log entries that follow it, until the receiver closes the
// connection. Send records its progress in copies.
func Send(conn *proto.Conn, m Moment, learned Learned, copies *Copies) error {
	s := send{
		conn:     conn,
		copies:   copies,
		learned:  learned,
		stall:    time.AfterFunc(maxStall, func() { conn.Close() }),
		sentUpTo: m.View.Applied(),
		pace:     pace{urgent: m.Urgent, begun: time.Now()},
	}
	defer s.stall.Stop()
	defer time.AfterFunc(MaxTime, func() { conn.Close() }).Stop()

	head := &proto.SnapshotChunk{
		Applied:  s.sentUpTo,
		Rev:      m.View.Rev(),
		Configs:  encodeConfigs(m.Configs),
		Begins:   m.FirstCommit,
		WhyWhole: m.whyWhole,
	}
	if !m.IsWhole() {
		head.Missed = m.missed.head()
	}
	if err := s.sendChunk(head); err != nil {
		return err
	}

	digest, err := s.sendTree(m)
	if err != nil {
		return err
	}
	if !m.Offered {
		if err := s.sendOutcomes(m.View); err != nil {
			return err
		}
	}
	if err := s.sendChunk(&proto.SnapshotChunk{Done: true, Digest: digest}); err != nil {
		return err
	}
	return s.streamDeltas()
}

// send is a snapshot that is being sent.
type send struct {
	conn      *proto.Conn
	copies    *Copies
	learned   Learned
	stall     *time.Timer
	pace      pace
	sentUpTo  int64     // the seqn up to which entries were sent
	nextDelta time.Time // when to send entries again
}

// sendChunk writes a chunk, and waits until the network has taken it, so that the next one uses the
// same buffer.
func (s *send) sendChunk(c *proto.SnapshotChunk) error {
	if err := s.conn.Queue(c); err != nil {
		return err
	}
	err := s.conn.Drain()
	s.copies.touch()
	s.stall.Reset(maxStall)
	return err
}

// sendTree sends the files, or the changes that the receiver has missed. After changes it returns
// the digest of the tree.
func (s *send) sendTree(m Moment) (digest uint32, err error) {
	if m.IsWhole() {
		s.pace.total, _ = m.View.Totals()
		return 0, s.sendFiles(m.View.FilesWithFields)
	}
	if err := s.sendChanges(m.missed.changes); err != nil {
		return 0, err
	}
	if m.View.Format() >= store.RenewalsFormat {
		s.pace.urgent = nil // send the sessions at full speed, like the changes
		if err := s.sendFiles(m.View.Sessions); err != nil {
			return 0, err
		}
	}
	return digestOf(m.View, s.sendDeltaIfDue)
}

// sendOutcomes sends the outcomes of the latest writes in chunks, and between them the entries that
// were learned.
func (s *send) sendOutcomes(v store.View) error {
	for part := range slices.Chunk(v.EncodeOutcomes(), chunkBytes) {
		if err := s.sendChunk(&proto.SnapshotChunk{Outcomes: part}); err != nil {
			return err
		}
		if err := s.sendDeltaIfDue(); err != nil {
			return err
		}
	}
	return nil
}

// sendFiles sends the tree in chunks, and between them the entries that were learned.
func (s *send) sendFiles(each func(func(*store.File) bool)) error {
	var err error
	var chunk proto.SnapshotChunk
	var files [chunkBytes / fileOverhead]proto.File // reused: sendChunk keeps no reference to them
	size := 0
	each(func(file *store.File) bool {
		more := len(file.Path) + len(file.Value) + len(file.Fields) + fileOverhead
		if size+more > chunkBytes && size > 0 {
			if err = s.sendChunk(&chunk); err == nil {
				err = s.endChunk(len(chunk.Files), size)
			}
			chunk.Files, size = chunk.Files[:0], 0
		}
		f := &files[len(chunk.Files)]
		f.Path, f.Value, f.Rev, f.Fields, f.Created, f.Writes = file.Path, file.Value, file.Rev, file.Fields,
			file.Created, file.Writes
		chunk.Files = append(chunk.Files, f)
		size += more
		return err == nil
	})

	if err != nil {
		return err
	}
	return s.sendChunk(&chunk)
}

// endChunk sends entries if it is time, and waits until the next chunk of files is due.
func (s *send) endChunk(files, bytes int) error {
	now := time.Now()
	if err := s.sendDeltaIfDue(); err != nil {
		return err
	}
	time.Sleep(s.pace.addFiles(now, files, bytes))
	return nil
}

func encodeConfigs(configs []consensus.Membership) (list []*proto.Membership) {
	for _, ms := range configs {
		list = append(list, &proto.Membership{From: ms.From, Members: ms.Members})
	}
	return list
}

// Log entries that are learned while a snapshot is sent follow on the same connection, in batches
// (deltas) between the chunks of files. The sender's log may not keep entries for as long as a whole
// snapshot takes. This way it only has to keep those since the last delta.

// deltaPause is the time between two batches of new log entries that accompany a snapshot.
const deltaPause = 20 * time.Millisecond

var errOutrun = errors.New("the cluster writes faster than the snapshot's connection can send")

// sendDeltaIfDue calls sendDelta if the last call began at least deltaPause ago.
func (s *send) sendDeltaIfDue() error {
	now := time.Now()
	if now.Before(s.nextDelta) {
		return nil
	}
	s.nextDelta = now.Add(deltaPause)
	return s.sendDelta()
}

// sendDelta sends all entries that were learned since the last call.
func (s *send) sendDelta() error {
	for {
		l, err := s.learned(s.sentUpTo)
		switch {
		case err != nil:
			return err
		case l == nil:
			return errOutrun
		}

		l.Sent = max(1, time.Since(s.pace.begun).Milliseconds())
		if err := s.sendChunk(&proto.SnapshotChunk{Learned: l}); err != nil {
			return err
		}

		for _, m := range l.Mutations {
			s.pace.entries += entrySize(m)
		}
		s.sentUpTo = l.Applied
		if l.Configs != nil {
			return nil
		}
	}
}

// streamDeltas sends deltas until the receiver closes the connection.
func (s *send) streamDeltas() error {
	for {
		switch err := s.sendDelta(); {
		case errors.Is(err, errOutrun):
			return err
		case err != nil:
			return nil
		}
		time.Sleep(deltaPause)
	}
}

// A copy takes as much processor time as some hundred thousand writes, and it could fill the
// sender's network. So the sender spreads it over time, unless Moment.Urgent says otherwise. A slow
// copy has its own price: the entries that are learned meanwhile are sent, kept and applied as
// well.
const (
	pacedRate = 20 << 20              // bytes of files a second: a million small files take 7 s
	pacedTime = 2 * time.Minute       // after this time, send at full speed to finish within MaxTime
	maxLate   = 20 * time.Millisecond // how much of a delay the next chunks make up for
)

// pace spreads the files of a snapshot over time.
type pace struct {
	urgent  func() bool // reports whether to send at full speed; nil means always
	begun   time.Time
	next    time.Time // when the next chunk is due
	total   int       // how many files the snapshot has; 0: unknown
	sent    int       // how many files were sent
	files   int64     // bytes of files sent, counted as the receiver does
	entries int64     // bytes of log entries sent, counted as the receiver does
}

// addFiles records that a chunk with count files was sent, and returns how long to wait before the next
// chunk.
func (p *pace) addFiles(now time.Time, count, bytes int) time.Duration {
	p.sent += count
	p.files += int64(bytes)
	if now.Sub(p.begun) > pacedTime || p.needsSpeed() || p.urgent == nil || p.urgent() {
		p.next = now
		return 0
	}
	if earliest := now.Add(-maxLate); p.next.Before(earliest) {
		p.next = earliest
	}
	p.next = p.next.Add(time.Duration(bytes) * time.Second / pacedRate)
	return max(0, p.next.Sub(now))
}

// needsSpeed reports whether the copy has to go at full speed, because the log entries sent with it fill
// two thirds of the receiver's buffer, or would by the end of the copy at the current rate. The last
// third is for the entries that follow while the receiver builds its tree.
func (p *pace) needsSpeed() bool {
	growth := float64(p.total) / float64(max(1, p.sent))
	atEnd := func(n int64) int64 { return int64(float64(n) * growth) }
	fills := func(entries, files int64) bool { return entries > maxDeltaBytes(files)/3*2 }
	return fills(p.entries, p.files) || fills(atEnd(p.entries), atEnd(p.files))
}
