package e2e

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// maxGrowth limits how much hostile input may add to a node's memory, in MiB. It allows for some
// buffers and for garbage that is not collected yet.
const maxGrowth = 64

// raw opens a connection on which a test can send any bytes.
func raw(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.Close() })
	assert.Equal(t, nil, c.SetDeadline(time.Now().Add(patience)))
	return c
}

// header returns the length prefix of a frame.
func header(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }

// put writes, and ignores errors: the other end may have closed the connection.
func put(c net.Conn, b []byte) { _, _ = c.Write(b) }

// ends checks that the other end closes a connection.
func ends(t *testing.T, c net.Conn) {
	t.Helper()
	_, err := io.Copy(io.Discard, c)
	if e, ok := err.(net.Error); ok && e.Timeout() {
		t.Fatalf("the node did not end the connection within %v", patience)
	}
	c.Close()
}

// answer reads one response.
func answer(t *testing.T, c net.Conn) *proto.Response {
	t.Helper()
	var head [4]byte
	_, err := io.ReadFull(c, head[:])
	assert.Equal(t, nil, err)
	body := make([]byte, binary.BigEndian.Uint32(head[:]))
	_, err = io.ReadFull(c, body)
	assert.Equal(t, nil, err)
	resp := new(proto.Response)
	assert.Equal(t, nil, resp.UnmarshalVT(body))
	return resp
}

// noise returns n random bytes, the same ones in every run.
func noise(r *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// ofCluster matches what a node logs about itself and about the other nodes of its cluster: such
// lines may come at any time. Strangers say that they listen at port 1.
var ofCluster = regexp.MustCompile(`msg=(registered|attached|"(` +
	`a member is slow|a slow member has recovered|(lost|regained) quorum|membership: trying again|` +
	`members change|took a slot|the format of mutations changes|recovery is o|doozerd serves|` +
	`(sent|took) a snapshot|a snapshot transfer was aborted|fell behind the others' history)|` +
	`(linked|"link lost"|"closing an unresponsive link"|"cannot link") .*addr=127\.0\.0\.1:\d\d)`)

// countLines returns how many lines a node has logged, except those about its cluster.
func countLines(n *node) int {
	log := n.Stderr.String()
	return strings.Count(log, "\n") - len(ofCluster.FindAllString(log, -1))
}

// unharmed runs an attack. It checks that the node logs no more than the given number of lines,
// that its memory does not grow, and that it still serves.
func unharmed(t *testing.T, n *node, lines int, attack func()) {
	t.Helper()
	before, logged := n.memory(t), countLines(n)
	attack()
	rev := set(t, n.c, "/unharmed", client.Clobber, t.Name())
	_, at := get(t, n.c, "/unharmed")
	assert.Equal(t, rev, at)
	after, more := n.memory(t), countLines(n)-logged
	t.Logf("memory %d MiB before, %d after; %d lines logged", before, after, more)
	assert.T(t, after-before < maxGrowth, "memory grew")
	if more > lines {
		t.Errorf("%d lines were logged, for at most %d:\n%s", more, lines, n.Stderr.Tail())
	}
}

// Bytes that are not a frame close their connection. The node logs at most one line, and nothing
// else happens.
func TestBadFrames(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	unparsable := append(header(3), 0xff, 0xff, 0xff)
	const times = 20
	for name, b := range map[string][]byte{
		"length 2^31-1":         append(header(1<<31-1), noise(random, 1<<16)...),
		"length -1":             append(header(1<<32-1), noise(random, 1<<16)...),
		"length above limit":    append(header(proto.MaxFrame+1), noise(random, 1<<16)...),
		"not a message":         unparsable,
		"HTTP":                  []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
		"megabytes of nonsense": append(header(1<<31), noise(random, 4<<20)...),
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, "A") // one for each attack, since the last log line of an attack may come late
			unharmed(t, n, times, func() {
				for range times {
					c := raw(t, n.addr)
					put(c, b)
					ends(t, c)
				}
			})
		})
	}

	t.Run("random bytes", func(t *testing.T) {
		n := startNode(t, "A")
		unharmed(t, n, 10*times, func() {
			for range 10 * times {
				c := raw(t, n.addr)
				put(c, noise(random, 1+random.IntN(5000)))
				c.Close()
			}
		})
	})
}

// Half a frame costs only the memory for the bytes that arrived, whether the client stays or
// leaves.
func TestHalfFrames(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	const conns = 100
	half := append(header(proto.MaxFrame), make([]byte, 1<<16)...)
	unharmed(t, n, conns, func() {
		for i := range conns {
			c := raw(t, n.addr)
			put(c, half[:min(len(half), 1<<(i%18))])
			if i%2 == 0 {
				c.Close()
			}
		}
	})
}

// An unknown verb gets an error as its answer, and the connection stays open.
func TestUnknownVerbs(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	c := raw(t, n.addr)
	ask := func(req *proto.Request) *proto.Response {
		put(c, proto.AppendFrame(nil, req))
		return answer(t, c)
	}

	unharmed(t, n, 0, func() {
		put(c, header(0))
		assert.Equal(t, proto.Response_UNKNOWN_VERB, answer(t, c).GetErrCode())
		for i, verb := range []proto.Request_Verb{-1, verbs.Unassigned, verbs.Limit, 1<<31 - 1} {
			tag := int32(i)
			resp := ask(&proto.Request{Tag: &tag, Verb: &verb})
			assert.Equal(t, proto.Response_UNKNOWN_VERB, resp.GetErrCode(), verb)
			assert.Equal(t, tag, resp.GetTag())
		}
		self := ask(&proto.Request{Verb: proto.Request_SELF.Enum()})
		assert.Equal(t, n.id, string(self.Value))
	})
}
