package server

import (
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

const full = "flags 3 OTHER (node full)"

// localReserve is how many clients from its own machine a full node admits.
const localReserve = 16

// expectClients waits until there are n clients.
func (h *testServer) expectClients(t *testing.T, n int) {
	t.Helper()
	poll.Until(t, "clients", func() bool { return h.srv.limits.Usage().Clients == n })
}

// expectPending waits until there are n pending connections.
func (h *testServer) expectPending(t *testing.T, n int) {
	t.Helper()
	poll.Until(t, "pending connections", func() bool { return h.srv.limits.Usage().Pending[api.TCP] == n })
}

// A full node refuses the next client, and ends its connection. It continues to serve the others,
// and takes new clients when some have left.
func TestFullNodeSaysSo(t *testing.T) {
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.Clients = 2 })
	var there []*client
	for range 2 + localReserve { // the tests are on the node's machine
		c := dial(t, h)
		c.expectQuiet()
		there = append(there, c)
	}

	for range 3 {
		late := dial(t, h)
		late.send(a(self).tag(7))
		late.expect("tag 7 " + full)
		late.expectEnd()
	}

	assert.Equal(t, int64(3), h.srv.cfg.Counts.Ended.Full.Load())
	assert.Equal(t, int64(3), h.srv.cfg.Counts.Crowded.Load())
	there[0].expectQuiet()
	there[0].in.Close()
	h.expectClients(t, 1+localReserve)
	dial(t, h).expectQuiet()
}

// remoteConn is a connection from another machine.
type remoteConn struct{ *net.TCPConn }

func (remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

// The roll that raises the limit asks all nodes from one machine.
func TestFullNodeAdmitsSecretAndPeers(t *testing.T) {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.Clients, cfg.Secrets = 1, secrets })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	logIn := func(secret, want string) {
		near, err := net.Dial("tcp", l.Addr().String())
		assert.Equal(t, nil, err)
		far, err := l.Accept()
		assert.Equal(t, nil, err)
		h.srv.startConn(remoteConn{far.(*net.TCPConn)}, false)
		c := speak(t, near)
		c.send(a(present).value(secret))
		c.expect(want)
	}
	logIn("ro", "flags 3")
	logIn("ro", full)
	logIn("rw", "flags 3")

	h.node.write(t, set(t, ctl.NodeFile("B", ctl.Addr), "192.0.2.1:8046"))
	logIn("ro", "flags 3")
}

// If reads need a secret, only clients that have presented it count as clients.
func TestStrangersTakeNoPlace(t *testing.T) {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.Clients, cfg.Secrets = 1, secrets })
	for range 3 * localReserve {
		dial(t, h).rest()
	}

	h.expectClients(t, 0)
	for range 1 + localReserve {
		c := dial(t, h)
		c.send(a(present).value("ro"), a(present).value("rw"))
		c.expect("flags 3", "flags 3")
	}

	h.expectClients(t, 1+localReserve)
	late := dial(t, h)
	late.send(a(present).value("wrong"))
	late.expect(denied)
	late.send(a(present).value("rw"))
	late.expect(full)
	late.expectEnd()
}

// If there are too many pending connections, the oldest one is closed. So clients and nodes can
// always connect.
//
// Promise: idle-connections-make-room
func TestStrangersMakeRoom(t *testing.T) {
	type guest struct {
		*proto.Conn
		known func()
	}

	guests := make(chan guest)
	h := start(t, func(cfg *Config) {
		nodeOf(cfg).Most.Clients, nodeOf(cfg).Most.Strangers = 1, 10
		cfg.Peer = func(c *proto.Conn, _ *proto.Request, sure func()) {
			guests <- guest{c, sure}
			_ = c.Read() // returns when the connection ends
		}
	})

	client := dial(t, h)
	client.expectQuiet()
	visit := func() guest {
		dial(t, h).send(a(proto.Request_PEER))
		return <-guests
	}

	node, liar := visit(), visit()
	node.known()
	h.expectPending(t, 1)
	first := dial(t, h)
	for range 10 {
		dial(t, h)
	}

	first.expectEnd()
	h.expectPending(t, 10)
	poll.Until(t, "who says to be a node makes room, too", func() bool { return liar.Err() != nil })
	assert.Equal(t, nil, node.Err())
	client.expectQuiet()
	dial(t, h).expectQuiet()
	assert.Equal(t, int64(2+1), h.srv.cfg.Counts.Ended.Crowded.Load())
	assert.Equal(t, 2, h.srv.limits.Usage().Clients)
}

// The watches of all clients have a common limit.
func TestStreamsInAll(t *testing.T) {
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.Watches = 3 })
	one, two := dial(t, h), dial(t, h)
	one.send(a(watch).tag(1).path("/**"), a(wait).tag(2).path("/**").rev(100), a(get).tag(3).path("/a").rev(100))
	poll.Until(t, "all three count", func() bool { return h.srv.limits.Usage().Watches == 3 })
	two.send(a(watch).tag(4).path("/**"), a(wait).tag(5).path("/**").rev(100))
	two.expect("tag 4 "+full, "tag 5 "+full)
	assert.T(t, strings.Contains(fmt.Sprint(h.log.all()), "node full: 3 watches (-max-watches)"), h.log.all())
	two.expectQuiet()
	one.send(a(cancel).tag(4).otherTag(2))
	one.expect("tag 4 flags 3")
	assert.Equal(t, 2, h.srv.limits.Usage().Watches)
	two.send(a(watch).tag(6).path("/a").rev(1))
	two.expectQuiet()
	two.in.Close()
	one.in.Close()
	poll.Until(t, "none is left", func() bool { return h.srv.limits.Usage().Watches == 0 })
}

// Watches keep out neither the node's journal nor the renewal of a session.
func TestStreamsThatAlwaysHaveRoom(t *testing.T) {
	h := startWithJournal(t, func(cfg *Config) { nodeOf(cfg).Most.Watches = 1 })
	assert.Equal(t, nil, h.srv.limits.BeginWait(new(api.Request), 0))

	tool := dial(t, h)
	tool.send(a(self).journal("J1"), a(watch).path("/a").rev(1))
	tool.recv()
	assert.Equal(t, "old", string(tool.recv().Value))

	h.node.write(t, set(t, ctl.Sessions+"/s", ""))
	begun := h.srv.cfg.Store.View().Applied()
	dial(t, h).send(a(checkin).path("s").rev(-1))
	poll.Until(t, "the session is renewed, or refused", func() bool {
		_, rev := h.srv.cfg.Store.View().Stat(ctl.Sessions + "/s")
		return rev > begun || h.srv.limits.Usage().Refused > 0
	})
	assert.Equal(t, int64(0), h.srv.limits.Usage().Refused)
}

// The clients of one address have a limit of their own.
func TestClientsOfOneHost(t *testing.T) {
	testenv.NeedsLoopbackRange(t)
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.HostClients = 2 })
	from := func(ip string) *client {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		nc, err := d.DialContext(t.Context(), "tcp", h.addr)
		assert.Equal(t, nil, err)
		return speak(t, nc)
	}

	first := from("127.0.0.2")
	first.expectQuiet()
	from("127.0.0.2").expectQuiet()
	late := from("127.0.0.2")
	late.send(a(self).tag(7))
	late.expect("tag 7 " + full)
	late.expectEnd()
	poll.Until(t, "the log tells why", func() bool {
		return strings.Contains(fmt.Sprint(h.log.all()), "node full: 2 clients of 127.0.0.2")
	})
	from("127.0.0.3").expectQuiet()
	first.in.Close()
	h.expectClients(t, 2)
	from("127.0.0.2").expectQuiet()
}

func TestHostOf(t *testing.T) {
	for ip, want := range map[string]string{
		"127.0.0.1":       "127.0.0.1",
		"::ffff:10.0.0.1": "10.0.0.1",
		"2001:db8::1":     "2001:db8::1",
	} {
		assert.Equal(t, want, hostAddr(&net.TCPAddr{IP: net.ParseIP(ip), Port: 1}).String())
	}
	assert.T(t, !hostAddr(&net.UnixAddr{}).IsValid())
}

// The maximum number of clients can connect at the same time, as happens after the failure of
// another node. None of them is closed before its first request.
func TestClientsComeAtOnce(t *testing.T) {
	h := start(t, func(cfg *Config) { nodeOf(cfg).Most.Clients, nodeOf(cfg).Most.Strangers = 200, 1 })
	var all []*client
	for range 200 {
		all = append(all, dial(t, h))
	}
	h.expectPending(t, 200)
	for _, c := range all {
		c.expectQuiet()
	}
	assert.Equal(t, int64(0), h.srv.cfg.Counts.Ended.Crowded.Load())
}

// expectTooBig checks that the node refuses a frame of n bytes as soon as it has read the header.
func (c *client) expectTooBig(n uint32) {
	c.tb.Helper()
	c.raw(binary.BigEndian.AppendUint32(nil, n))
	c.expectEnd()
}

// A client without access may only send small frames, also after a wrong secret. Large ones would
// take memory.
func TestStrangersFramesAreSmall(t *testing.T) {
	h := guarded(t, "rw", "ro")
	c := dial(t, h)
	c.send(a(write).path("/a").rev(-1).value(strings.Repeat("x", maxPendingFrame-100)))
	c.expect(denied)
	c.expectTooBig(maxPendingFrame + 1)

	c = dial(t, h)
	c.send(a(present).value("wrong"))
	c.expect(denied)
	c.expectTooBig(maxPendingFrame + 1)
	poll.Until(t, "a log line for each, the refusal and the wrong secret", func() bool { return len(h.log.all()) == 4 })
}

// A client with access may send large frames, even directly after the secret.
func TestAccessOpensLargeFrames(t *testing.T) {
	large := strings.Repeat("x", store.MaxValueOfFormat0)
	h := guarded(t, "rw", "ro")
	c := dial(t, h)
	c.send(a(present).value("rw"), a(write).tag(1).path("/a").rev(-1).value(large))
	c.expect("flags 3", "tag 1 flags 3 rev 8")
	c.expectTooBig(proto.MaxFrame + 1)

	c = dial(t, h)
	c.send(a(present).value("ro"), a(write).tag(1).path("/a").rev(-1).value(large))
	c.expect("flags 3", "tag 1 "+denied)
	c.send(a(present).value("wrong"), a(write).tag(1).path("/a").rev(-1).value(large))
	c.expect(denied, "tag 1 "+denied)
}

// If reads are open, all clients may send large frames.
func TestOpenReadsTakeLargeFrames(t *testing.T) {
	large := a(write).path("/a").rev(-1).value(strings.Repeat("x", store.MaxValueOfFormat0))
	c := dial(t, guarded(t, "rw", ""))
	c.send(large)
	c.expect(denied)
	c = dial(t, guarded(t, "", ""))
	c.send(large)
	c.expect("flags 3 rev 8")
}

// A connection that Config.Peer takes over has the limit of a pending one, since only Peer can
// verify the node.
func TestPeerBeginsWithSmallFrames(t *testing.T) {
	taken := make(chan *proto.Conn, 1)
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	h := start(t, func(cfg *Config) {
		cfg.Secrets = secrets
		cfg.Peer = func(c *proto.Conn, _ *proto.Request, _ func()) { taken <- c }
	})

	c := dial(t, h)
	c.send(a(proto.Request_PEER).value("hello"), a(self).value(strings.Repeat("x", maxPendingFrame)))
	got := <-taken
	defer got.Close()

	_, ok := got.Next()
	assert.T(t, !ok)
	assert.T(t, got.Read() != nil)
	got.SetMaxFrame(proto.MaxFrame)
	assert.Equal(t, nil, got.Read())
	_, ok = got.Next()
	assert.T(t, ok)
}
