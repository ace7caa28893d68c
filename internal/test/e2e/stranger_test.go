package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// hello returns the hello of a node that does not belong to the cluster.
func hello() *proto.Hello {
	return &proto.Hello{
		Version: 3,
		Newest:  12,
		Cluster: "local",
		Alpha:   consensus.DefaultAlpha,
		Id:      "STRANGERSTRANGER",
		Addr:    "127.0.0.1:1",
		Via:     "v1.11.0",
	}
}

// greet sends a hello as a peer.
func greet(t *testing.T, addr string, value []byte) (net.Conn, *proto.Response) {
	t.Helper()
	c := raw(t, addr)
	put(c, proto.AppendFrame(nil, &proto.Request{Verb: proto.Request_PEER.Enum(), Value: value}))
	return c, answer(t, c)
}

// A peer whose hello is wrong receives the reason, and its connection is closed with one log line.
func TestWrongPeers(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	for name, spoil := range map[string]func(*proto.Hello){
		"version":  func(h *proto.Hello) { h.Version, h.Newest = 1, 1 },
		"cluster":  func(h *proto.Hello) { h.Cluster = "other" },
		"alpha":    func(h *proto.Hello) { h.Alpha++ },
		"id":       func(h *proto.Hello) { h.Id = "../../ctl" },
		"same id":  func(h *proto.Hello) { h.Id = n.id },
		"snapshot": func(h *proto.Hello) { h.Cluster, h.Snapshot = "third", true },
	} {
		t.Run(name, func(t *testing.T) {
			h := hello()
			spoil(h)
			value, err := h.MarshalVT()
			assert.Equal(t, nil, err)
			unharmed(t, n, 1, func() { refused(t, n, value) })
		})
	}
	t.Run("no hello", func(t *testing.T) {
		unharmed(t, n, 1, func() { refused(t, n, []byte{0xff, 0xff}) })
	})
}

func refused(t *testing.T, n *node, value []byte) {
	t.Helper()
	lines := countLines(n)
	c, resp := greet(t, n.addr, value)
	assert.Equal(t, proto.Response_OTHER, resp.GetErrCode())
	assert.NotEqual(t, "", resp.GetErrDetail())
	ends(t, c)
	poll.UntilNil(t, "the refusal is logged", func() error {
		if countLines(n) == lines {
			return errors.New("there is no new line")
		}
		return nil
	})
}

// stranger returns the connection of a peer whose hello is correct, but which is not a member.
func stranger(t *testing.T, n *node, id int) net.Conn {
	t.Helper()
	h := hello()
	h.Id = fmt.Sprintf("%016d", id)
	var digits = []byte(h.Id)
	for i := range digits {
		digits[i] += 'A' - '0'
	}
	h.Id = string(digits)
	value, err := h.MarshalVT()
	assert.Equal(t, nil, err)
	c, resp := greet(t, n.addr, value)
	assert.T(t, resp.ErrCode == nil, resp.GetErrDetail())
	return c
}

// Malformed frames close a stranger's link.
func TestStrangersGarbage(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	random := rand.New(rand.NewPCG(5, 6))
	const times = 20
	begun, logged := time.Now(), countLines(n)
	unharmed(t, n, 3*times, func() { // the link's beginning, the fault, and its end
		for i := range times {
			c := stranger(t, n, i)
			b := append(header(1000), 1<<3|2, 5, 0xff)
			if i%2 == 0 {
				b = append(header(1<<31-1), 1)
			}
			put(c, append(b, noise(random, 1<<16)...))
			ends(t, c)
		}
	})

	// The logs of links and of errors each pass 20 lines in 10 s.
	lines := countLines(n) - logged
	windows := 1 + int(time.Since(begun)/(10*time.Second))
	assert.T(t, lines <= 40*windows, lines, windows)
}

// Consensus messages from a stranger, for any sequence number, change nothing and do not stop the
// cluster.
func TestStrangersMessages(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	nodes := startCluster(t, 3)
	n := nodes[1]
	from := set(t, n.c, "/begin", client.Missing, "")
	r := record(t, from+1, nodes[0].addr)
	l := newLoad(t, 2*time.Millisecond)
	for _, m := range nodes {
		l.through(m.addr, 4)
	}

	before, _ := l.measure(500 * time.Millisecond)
	began := time.Now()
	unharmed(t, n, 3*strangers, func() {
		for i := range strangers {
			c := stranger(t, n, i)
			for range 30 {
				now, err := n.c.Rev(timed(t), client.Local())
				assert.Equal(t, nil, err)
				put(c, proto.AppendFrame(nil, lies(t, now)))
			}
			defer c.Close()
		}
	})

	after := l.awaitWrites()
	_, longest := l.rate(began, time.Now())
	t.Logf("longest pause of writes %v; %d a second before, %d after", ms(longest), before, after)
	require.Less(t, longest, maxPause)
	for _, m := range nodes {
		_, rev := get(t, m.c, "/evil")
		assert.Equal(t, int64(client.Missing), rev)
	}
	survivorsKnow(t, l, nodes)
	verify(t, l, r, nodes...)
}

const strangers = 10

// lies returns a frame with all kinds of messages that only members may send, for sequence numbers
// in the window, above it and far away. It also asks to follow all changes.
func lies(t *testing.T, now int64) *proto.Frame {
	t.Helper()
	evil, err := store.EncodeSet("/evil", make([]byte, 1000), store.Clobber)
	assert.Equal(t, nil, err)
	f := &proto.Frame{Msgs: []*proto.Msg{{Kind: uint32(consensus.Follow), Lo: 1}}}
	for _, lo := range []int64{1, now - 1, now + 1, now + 2, now + 3, now + 50, now + 17000, 1 << 52, 1<<63 - 10} {
		for kind := consensus.Invite; kind <= consensus.Seen; kind++ {
			if kind == consensus.Follow || kind == consensus.Ask {
				continue
			}
			for _, round := range []int64{0, 1, 2, 1 << 29} {
				f.Msgs = append(f.Msgs,
					&proto.Msg{
						Kind:   uint32(kind),
						Lo:     lo,
						Span:   1,
						Round:  round,
						Vround: round / 2,
						Num:    1,
						Value:  evil,
					},
					&proto.Msg{
						Kind:   uint32(kind),
						Lo:     lo,
						Span:   1 << 50,
						Round:  round,
						Vround: round / 2,
						Flag:   true,
						Ids:    []string{n16("X"), n16("Y")},
					})
			}
		}
	}
	return f
}

// n16 returns an id that repeats one letter.
func n16(letter string) string {
	id := ""
	for range 16 {
		id += letter
	}
	return id
}
