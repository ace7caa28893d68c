package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/wire"
	"github.com/ha/doozer/proto"
)

func TestAttachRefused(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Cluster = "red"
		first := start(t, cfg)
		refused := func(change func(*Config)) string {
			cfg := testConfig(first.Started.Addr)
			cfg.Cluster, cfg.Log = "red", slog.New(slog.DiscardHandler)
			change(&cfg)
			cfg.AttachTimeout = time.Hour // it does not try again
			err := Run(virtual.Context(t), cfg)
			assert.T(t, errors.Is(err, handshake.ErrRefused), err)
			assert.T(t, !strings.Contains(err.Error(), "\n"))
			return err.Error()
		}

		text := refused(func(c *Config) { c.Cluster = "blue" })
		assert.T(t, strings.Contains(text, `has "blue"`) && strings.Contains(text, `has "red"`), text)
		text = refused(func(c *Config) { c.Alpha = 1024 })
		assert.T(t, strings.Contains(text, "alpha 1024") && strings.Contains(text, "has 512"), text)
		poll.Until(t, "both refusals are logged", func() bool { return first.logs.count("refused a peer") == 2 })
	})
}

func TestAttachToNobody(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		addr := freeAddrs(t, 1)[0]
		cfg := testConfig(addr)
		cfg.Log, cfg.AttachTimeout = slog.New(slog.DiscardHandler), 300*time.Millisecond
		err := Run(virtual.Context(t), cfg)
		assert.NotEqual(t, nil, err)
		assert.T(t, strings.Contains(err.Error(), "no tree from "+addr+" within 300ms"), err)
		assert.T(t, strings.Contains(err.Error(), "without -members, a cluster must run there already"), err)
		ctx, stop := context.WithCancel(virtual.Context(t))
		cfg.AttachTimeout = time.Hour
		time.AfterFunc(50*time.Millisecond, stop)
		assert.Equal(t, nil, Run(ctx, cfg))
	})
}

func TestPortInUse(t *testing.T) {
	first := start(t, testConfig())
	cfg := testConfig()
	cfg.Addr, cfg.Log = first.Started.Addr, slog.New(slog.DiscardHandler)
	err := Run(t.Context(), cfg)
	assert.NotEqual(t, nil, err)
	assert.T(t, strings.Contains(err.Error(), "address already in use"), err)
}

// strangerAddr is the address in the hello of a stranger. No node of a test has that host.
const strangerAddr = "127.0.0.2:1"

// stranger opens a connection and sends a hello with the given id.
func stranger(t *testing.T, r *running, id string, change func(*proto.Hello)) (*proto.Conn, error) {
	t.Helper()
	nc, err := virtual.Dialer(t)(t.Context(), "tcp", r.Started.Addr)
	assert.Equal(t, nil, err)
	return greetAs(t, nc, id, change)
}

func greetAs(t *testing.T, nc net.Conn, id string, change func(*proto.Hello)) (*proto.Conn, error) {
	t.Helper()
	conn := proto.NewConn(nc, proto.ConnConfig{})
	t.Cleanup(func() { conn.Close() })
	me := &handshake.Identity{ID: id, Cluster: DefaultCluster, Alpha: 512, Addr: strangerAddr, Secrets: access.Open(),
		Release: "v1"}
	hello := me.Hello()
	change(hello)
	value, err := hello.MarshalVT()
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, conn.Queue(&proto.Request{Verb: proto.Request_PEER.Enum(), Value: value}))
	conn.Flush()
	if err := conn.Read(); err != nil {
		return nil, err
	}

	b, _ := conn.Next()
	answer, _, err := readHello(b)
	if err == nil {
		assert.T(t, answer.Cluster == me.Cluster && answer.Alpha == me.Alpha && handshake.ValidID(answer.Id), answer)
	}
	return conn, err
}

// ended waits until the other side ends a connection.
func ended(t *testing.T, conn *proto.Conn) {
	t.Helper()
	conn.SetReadDeadline(time.Now().Add(patience))
	for {
		err := conn.Read()
		if errors.Is(err, io.EOF) || err != nil && strings.Contains(err.Error(), "reset") {
			return
		}
		assert.Equal(t, nil, err)
		for _, ok := conn.Next(); ok; _, ok = conn.Next() {
		}
	}
}

func TestHelloRefused(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		for what, change := range map[string]func(*proto.Hello){
			fmt.Sprint("version ",
				handshake.NewestVersion+1): func(h *proto.Hello) { h.Version = handshake.NewestVersion + 1 },
			`invalid node id "../`: func(h *proto.Hello) { h.Id = "../../etc/passwd" },
			"is this node":         func(h *proto.Hello) { h.Id = r.ID },
			`has ""`:               func(h *proto.Hello) { h.Cluster = "" },
			"has alpha -1":         func(h *proto.Hello) { h.Alpha = -1 },
			`invalid node id ""`:   func(h *proto.Hello) { h.Id = "" },
		} {
			conn, err := stranger(t, r, handshake.NewID(), change)
			assert.T(t, err != nil && strings.Contains(err.Error(), what), err)
			ended(t, conn)
		}
		assert.Equal(t, 6, r.logs.count("refused a peer"))
	})
}

// Invalid data on a link ends it, with a line in the log. The node continues, and its memory does
// not grow.
func TestGarbage(t *testing.T) {
	r := start(t, testConfig())
	rnd := rand.New(rand.NewPCG(1, 2))
	random := make([]byte, 256<<10)
	for i := range random {
		random[i] = byte(rnd.Uint32())
	}

	heap := func() uint64 {
		runtime.GC()
		var ms runtime.MemStats
		runtime.ReadMemStats(&ms)
		return ms.HeapAlloc
	}

	before, begun := heap(), time.Now()
	bad := [][]byte{
		{0x7f, 0xff, 0xff, 0xff, 1, 2, 3},
		{0xff, 0xff, 0xff, 0xff},
		append([]byte{0, 4, 0, 0}, random...),
		{0, 0, 0, 3, 1<<3 | 2, 100, 0},
		{0, 0, 0, 4, 1<<3 | 2, 2, 1<<3 | 2, 0},
		append([]byte{0, 0, wire.MaxMessages * 4 >> 8, 0}, bytes.Repeat([]byte{1<<3 | 2, 0}, wire.MaxMessages*2)...),
	}

	for range 20 {
		for _, b := range bad {
			nc, err := net.Dial("tcp", r.Started.Addr)
			assert.Equal(t, nil, err)
			conn, err := greetAs(t, nc, handshake.NewID(), func(*proto.Hello) {})
			assert.Equal(t, nil, err)
			nc.Write(b) // the node may end it before all is written
			ended(t, conn)
		}
	}

	lines := r.logs.count("ended a link")
	windows := 2 + int(time.Since(begun)/handshake.LogWindow) // the first and the last one in part
	assert.T(t, lines > 0 && lines <= windows*handshake.LogLines, lines, windows)
	poll.Until(t, "memory to be given back", func() bool { return heap() < before+4<<20 })
	_, err := r.dial(t).Set(t.Context(), "/still", client.Missing, nil)
	assert.Equal(t, nil, err)
}

// sendStrangersMessages sends all kinds of messages, in and far from the node's window, as a
// stranger. Its link stays open.
func sendStrangersMessages(t *testing.T, r *running) {
	conn, err := stranger(t, r, handshake.NewID(), func(*proto.Hello) {})
	assert.Equal(t, nil, err)
	applied := r.Store.View().Applied()
	var msgs []consensus.Message
	for kind := range consensus.Kind(30) {
		for _, at := range []int64{1, applied, applied + 1, applied + 100, 1 << 52, 1<<63 - 1, -5} {
			msgs = append(msgs, consensus.Message{Kind: kind, Lo: at, Hi: at + 1, Round: 2, VRound: 1, Num: at},
				consensus.Message{
					Kind: kind, Lo: at, Hi: at + 1, Round: 1, Value: []byte("evil"), IDs: []string{"x"},
				})
		}
	}

	f, rest := wire.NextFrame(msgs)
	assert.Equal(t, 0, len(rest))
	assert.Equal(t, nil, conn.Queue(&f))
	conn.Flush()
}

// A stranger's messages, well formed, change nothing.
func TestStrangersMessages(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		sendStrangersMessages(t, r)
		c := r.dial(t)
		for range 10 {
			_, err := c.Set(t.Context(), "/on", client.Clobber, nil)
			assert.Equal(t, nil, err)
		}

		info, ok := r.node.clusterInfo(t.Context())
		assert.T(t, ok)
		assert.Equal(t, int64(0), info.Contradictions)
		assert.Equal(t, []string{r.ID}, r.members())
	})
}

// A snapshot is only fetched from a registered node.
func TestSnapshotAddress(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 2, testConfig)
		stray := handshake.NewID()
		ask := func(id string) string {
			answer := make(chan string, 1)
			assert.T(t, nodes[0].node.inbox.call(func(l *loop) { answer <- l.snapshotAddress(id) }))
			return <-answer
		}

		_, err := stranger(t, nodes[0], stray, func(*proto.Hello) {})
		assert.Equal(t, nil, err)
		poll.Until(t, "the stranger is linked", func() bool {
			return nodes[0].logs.count("msg=linked node="+stray) == 1
		})
		assert.Equal(t, nodes[1].Started.Addr, ask(nodes[1].ID))
		assert.Equal(t, "", ask(stray))
		assert.Equal(t, "", ask("nobody"))
		nodes[1].kill(t)
		poll.Until(t, "nobody else is linked", func() bool { return ask(stray) == strangerAddr })
	})
}

// An address counts as taken only if a registered node with a link is there.
func TestTakenAddress(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 2, testConfig)
		stray := handshake.NewID()
		_, err := stranger(t, nodes[0], stray, func(*proto.Hello) {})
		assert.Equal(t, nil, err)
		poll.Until(t, "the stranger is linked", func() bool {
			return nodes[0].logs.count("msg=linked node="+stray) == 1
		})
		taken := func(addr string) bool {
			answer := make(chan bool, 1)
			assert.T(t, nodes[0].node.inbox.call(func(l *loop) { answer <- l.addressTaken(addr) }))
			return <-answer
		}

		assert.T(t, !taken(strangerAddr))
		assert.T(t, taken(nodes[1].Started.Addr))
		assert.T(t, taken(nodes[0].Started.Addr))
		nodes[1].kill(t)
		poll.Until(t, "the link is lost", func() bool { return !taken(nodes[1].Started.Addr) })
	})
}

// Any program may listen at the address to attach to.
func TestAttachToSomethingElse(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		l, err := netenv.Listen(virtual.Context(t), "127.0.0.1:0")
		assert.Equal(t, nil, err)
		defer l.Close()
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				c.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n"))
				c.Close()
			}
		}()

		cfg := testConfig(l.Addr().String())
		cfg.Log, cfg.AttachTimeout = slog.New(slog.DiscardHandler), 100*time.Millisecond
		err = Run(virtual.Context(t), cfg)
		assert.T(t, err != nil && strings.Contains(err.Error(), "does not answer as a doozerd"), err)
	})
}
