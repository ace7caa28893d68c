package peer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/admission"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/wire"
	"github.com/ha/doozer/proto"
)

// maxQueued limits the bytes that wait to be written to one node. Above it, messages with a value,
// except forwarded writes, are dropped, as on any network, and consensus sends them again. Above twice
// the limit, all messages are dropped. Forwarded writes and their results are not sent again after a
// drop, but they are small, or limited by consensus.Config.MaxInflight to less than this.
const maxQueued = 16 << 20

// link is the connection between this node and another one.
type link struct {
	id        string // the other node's id
	addr      string // the address that the other node claims
	dialed    bool   // This node has dialed the connection.
	version   uint32 // the version of the peer protocol that both nodes speak
	conn      *proto.Conn
	roundTrip time.Duration // the network's round-trip time when the link began
	ended     error         // why the link's reader has ended

	// Only the code that reads from the link uses these fields.
	node *node
	msgs []consensus.Message
	done chan error // receives the error with which the poller stops reading the link

	// Only the node's event loop uses these fields.
	frame     wire.Frame
	lastHeard int64 // when new bytes were last seen to arrive
	// received counts the bytes read. Liveness goes by bytes, because on a slow link a single frame can
	// take longer than maxSilence.
	received   uint64
	lastSent   int64 // when the last message was sent
	dropped    int64 // the number of messages dropped because the queue was full
	saved      int64 // the local journal's saved revision, if it has yet to be sent; or 0
	awaits     int64 // until when the other node wants saved revisions reported at once
	askClockAt int64 // when to ask the other node for its clock
	crowd      crowd
}

// newLink returns the link to the node at addr that has sent a hello.
func newLink(conn *proto.Conn, hello *proto.Hello, addr string, dialed bool) *link {
	return &link{id: hello.Id, addr: addr, dialed: dialed, conn: conn, version: handshake.Version(hello)}
}

// replaces reports whether k replaces old, another link to the same node. Both ends decide alike,
// so one link stays. It is the one that the node with the lower id has dialed. If the same node has
// dialed both, the newer one stays, because a node does not dial while it has a link.
func (k *link) replaces(old *link, self string) bool {
	if k.dialed == old.dialed {
		return true
	}
	return k.dialed == (self < k.id)
}

var errMalformed = errors.New("malformed frame")

// msgCost is about the memory that a decoded message takes without its value. An empty message
// takes only two bytes in a frame.
const msgCost = 128

// readMessages passes all messages of the link to the loop until the link ends. A poller does this
// if there is one.
func (k *link) readMessages(n *node) error {
	k.node, k.done = n, make(chan error, 1)
	if len(n.pollers) > 0 && n.pollers[0].Add(k.conn, k) == nil {
		return <-k.done
	}
	for {
		if _, err := k.readFrames(); err != nil {
			return err
		}
		n.exec.runPending()
	}
}

// Input passes the messages that have come to the loop. It is called by the poller, which runs the
// loop afterwards.
func (k *link) Input() (again bool, err error) {
	if again, err = k.readFrames(); err != nil {
		k.done <- err
	}
	return again, err
}

// readFrames passes the frames that have arrived to the loop. It needs room in the inbox, and input. A
// link's own goroutine waits for both, while a poller returns at once if one is missing. again is false
// if the poller need not call before there is more input.
func (k *link) readFrames() (again bool, err error) {
	if !k.node.inbox.roomReady(k.conn.Polled()) {
		return true, nil // the poller runs the loop, which makes room, and then calls again
	}
	ok, err := k.conn.InputReady()
	if ok {
		err = k.takeFrames()
	}
	return ok, err
}

// takeFrames decodes the frames that were read, and adds their messages to the inbox.
func (k *link) takeFrames() error {
	size := 0
	for b, ok := k.conn.Next(); ok; b, ok = k.conn.Next() {
		before := len(k.msgs)
		msgs, news, err := wire.DecodeFrame(b, k.msgs)
		k.msgs = msgs
		if err != nil {
			return fmt.Errorf("%w: %w", errMalformed, err)
		}
		if news.Saved > 0 {
			k.node.durable.NoteSaved(k.id, news.Saved)
		}
		if news.Awaits {
			k.node.inbox.addLinkEvent(k, (*loop).noteReportRequest)
		}
		if news.Clients > 0 {
			k.takeCrowd(news.Clients - 1)
		}
		if news.Clocks != (wire.Clocks{}) {
			k.takeClocks(news.Clocks)
		}
		size += len(b) + msgCost*(len(k.msgs)-before)
		if len(k.msgs) >= wire.SplitMessages {
			k.msgs, size = k.node.inbox.addMessages(k, k.msgs, size), 0
		}
	}
	k.msgs = k.node.inbox.addMessages(k, k.msgs, size)
	return nil
}

// send queues messages, and writes as many as the network takes. It returns how many it dropped.
func (k *link) send(now int64, msgs []consensus.Message) (dropped int64) {
	k.lastSent = now
	before := k.dropped
	for rest := msgs; len(rest) > 0; {
		if rest = k.dropExcess(rest); len(rest) == 0 {
			break
		}
		k.frame, rest = wire.NextFrame(rest)
		k.frame.AddNews(k.takeNews())
		if k.conn.Queue(&k.frame) != nil {
			break // the link has ended, and its reader reports it
		}
	}
	k.frame = wire.Frame{}
	k.conn.Flush()
	return k.dropped - before
}

// dropExcess removes the messages from msgs, in place, for which the queue has no room.
func (k *link) dropExcess(msgs []consensus.Message) []consensus.Message {
	pending, before := k.conn.Pending(), len(msgs)
	switch {
	case pending <= maxQueued:
		return msgs
	case pending > 2*maxQueued:
		msgs = nil
	default:
		msgs = slices.DeleteFunc(msgs, func(msg consensus.Message) bool {
			return len(msg.Value) > 0 && msg.Kind != consensus.Forward
		})
	}
	k.dropped += int64(before - len(msgs))
	return msgs
}

// sendEmptyFrame tells the other node that this one is alive, unless other output is already queued.
func (k *link) sendEmptyFrame(now int64) {
	k.lastSent = now
	k.frame = wire.Frame{}
	if k.conn.Pending() == 0 && k.conn.Queue(&k.frame) == nil {
		k.conn.Flush()
	}
}

// Limits on links, and on the time between two attempts to dial a node.
const (
	maxRemotes = 1024 // links from more nodes than this are refused
	minRedial  = 50 * time.Millisecond
	maxRedial  = time.Second
	// A link is closed after a silence of minSilence, or of silenceFill times Config.Fill if that is
	// longer.
	minSilence  = 3 * time.Second
	silenceFill = 20
)

// remote is the loop's state for another node: its link, or when to dial it.
type remote struct {
	id       consensus.ID
	addr     string // the node's last known address
	link     *link  // nil while there is no link
	dialing  bool
	replaced bool          // another node answers at its address
	nextDial int64         // the earliest time of the next dial
	delay    time.Duration // the pause after the next failed dial
}

// remoteOf returns the entry of a node. It makes one if there is none.
func (l *loop) remoteOf(id consensus.ID) *remote {
	r := l.remotes[id]
	if r == nil {
		r = &remote{id: id, delay: minRedial}
		l.remotes[id] = r
	}
	return r
}

// linkUp adopts a new link. It closes the link instead if an existing link to the same node takes
// precedence, or if the node would exceed maxRemotes.
func (l *loop) linkUp(k *link) {
	old := l.remotes[k.id]
	if old == nil && len(l.remotes) >= maxRemotes {
		k.conn.Close()
		return
	}

	r := l.remoteOf(k.id)
	if r.link != nil {
		if !k.replaces(r.link, l.me.ID) {
			k.conn.Close()
			return
		}
		l.closeLink(r)
	} else {
		l.node.linkLog.Info("linked", "node", k.id, "addr", k.addr, "version", fmt.Sprint(k.version))
	}

	r.link, r.addr, r.delay, r.replaced = k, k.addr, minRedial, false
	k.lastHeard, k.lastSent = l.now, l.now
	// The other node has missed the latest saved revision, and the next one may not come soon.
	k.sendNews(l.now, wire.News{Saved: l.saved})
	l.machine.LinkUp(l.now, k.id)
	l.vouchFor(k.id)
}

// vouchFor tells consensus whether a linked node is registered. Consensus accepts values from a
// non-member only if it is.
func (l *loop) vouchFor(id consensus.ID) {
	l.machine.Vouch(id, registry.Addr(l.st.View(), id) != "")
}

// linkEnd removes a link that has ended, unless another one has replaced it already.
func (l *loop) linkEnd(k *link) {
	r := l.remotes[k.id]
	if r == nil || r.link != k {
		return
	}
	l.node.linkLog.Info("link lost", "node", k.id, "addr", k.addr, "err", k.ended, "dropped", k.dropped)
	l.closeLink(r)
	r.nextDial = l.now + int64(r.delay)
	l.upkept = 0 // Run the upkeep at the next tick, so that the node is dialed again soon.
}

// closeLink closes a node's link.
func (l *loop) closeLink(r *remote) {
	r.link.conn.Close()
	r.link = nil
	l.machine.LinkDown(l.now, r.id)
}

// linkTo returns the link to a node, or nil.
func (l *loop) linkTo(id consensus.ID) *link {
	if r := l.remotes[id]; r != nil {
		return r.link
	}
	return nil
}

// allLinks yields the link to each node that has one.
func (l *loop) allLinks(yield func(*link) bool) {
	for _, r := range l.remotes {
		if r.link != nil && !yield(r.link) {
			return
		}
	}
}

// otherMembers returns the other nodes that are members, or are about to be. Some may occur twice.
func (l *loop) otherMembers() (ids []consensus.ID) {
	for _, ms := range l.machine.Configs() {
		ids = append(ids, ms.Members...)
	}
	return slices.DeleteFunc(ids, func(id consensus.ID) bool { return id == l.me.ID })
}

// keepLinks dials the members that have no link, closes silent links, and deletes the entries of
// nodes that are not needed.
func (l *loop) keepLinks() {
	wanted, alone := l.otherMembers(), true
	var farthest time.Duration
	for _, id := range wanted {
		r := l.remoteOf(id)
		l.keepDialing(r)
		if r.link != nil {
			alone = false
		}
		if r.link != nil && !l.machine.IsWeak(id) {
			farthest = max(farthest, r.link.roundTrip)
		}
	}

	l.node.isAlone.Store(alone)
	trips := admission.RoundTrips{Distance: farthest}
	trips.Quorum, trips.Slowest, trips.Lag = l.machine.RoundTrips()
	l.node.congested.Store(l.writes.NoteLinks(l.now, 1+len(l.remotes), trips))

	l.checkQuorum()
	l.giveUpIfOver()
	for id, r := range l.remotes {
		switch {
		case r.link != nil:
			l.keepAlive(r.link)
			l.vouchFor(id)
		case !r.dialing && !slices.Contains(wanted, id):
			delete(l.remotes, id)
		}
	}
}

func (l *loop) keepDialing(r *remote) {
	if addr := registry.Addr(l.st.View(), r.id); addr != "" {
		r.addr = addr
	}
	if r.link != nil || r.dialing || l.now < r.nextDial || r.addr == "" || l.addressTaken(r.addr) {
		return
	}
	r.dialing = true
	id, addr := r.id, r.addr
	l.node.life.spawn(func() { l.node.dialNode(id, addr) })
}

// addressTaken reports whether this node, or a registered node with a link, is at addr. Then the node
// that was there before has ended. The address that an unregistered node claims does not count, since it
// must not keep another node from being dialed.
func (l *loop) addressTaken(addr string) bool {
	return addr == l.me.Addr || slices.Contains(l.linkedAddrs(), addr)
}

// linkedAddrs returns the addresses of the registered nodes that have a link to this one.
func (l *loop) linkedAddrs() (addrs []string) {
	for k := range l.allLinks {
		if addr := registry.Addr(l.st.View(), k.id); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// dialEnded ends an attempt to dial a node.
func (l *loop) dialEnded(id consensus.ID) {
	r := l.remoteOf(id)
	r.dialing = false
	if r.link == nil {
		r.nextDial = l.now + int64(r.delay)
		r.delay = min(2*r.delay, maxRedial)
	}
}

// maxSilence is how long a link may be silent before it is closed.
func maxSilence(cfg *Config) time.Duration { return max(minSilence, silenceFill*cfg.Fill) }

// noteReceived notes the links on which bytes have arrived, and tells consensus of incomplete frames.
func (l *loop) noteReceived() {
	for k := range l.allLinks {
		received := k.conn.Received()
		if received == k.received {
			continue
		}
		k.received, k.lastHeard = received, l.now
		if k.conn.Owed() != 0 {
			l.machine.NoteArriving(l.now, k.id)
		}
	}
}

func (l *loop) keepAlive(k *link) {
	silence := int64(maxSilence(l.cfg))
	if l.now-k.lastHeard > silence {
		l.node.linkLog.Info("closing an unresponsive link", "node", k.id, "addr", k.addr)
		k.conn.Close() // The link's reader then reports the end to the loop.
		k.lastHeard = l.now
	} else if l.now-k.lastSent > silence/4 {
		k.sendEmptyFrame(l.now)
	}
}
