package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"path"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/go-zookeeper/zk"

	"github.com/ha/doozer/cmd/doozer/internal/foreign"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
)

// fakeZooKeeper answers requests for nodes as a server of ZooKeeper does.
type fakeZooKeeper map[string]struct {
	value []byte
	owner uint64 // the session of an ephemeral node
}

// The numbers of requests and errors in ZooKeeper's protocol.
const (
	zkGetData, zkSync, zkGetChildren2 = 4, 9, 12
	zkNoNode, zkNoAuth                = -101, -102
)

// serveConn answers one client, until that closes the connection.
func (f fakeZooKeeper) serveConn(c net.Conn) {
	defer c.Close()
	read := func() []byte {
		var size uint32
		if binary.Read(c, binary.BigEndian, &size) != nil {
			return nil
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(c, frame); err != nil {
			return nil
		}
		return frame
	}

	write := func(fields ...any) {
		var body bytes.Buffer
		for _, field := range fields {
			if text, ok := field.(string); ok {
				field = append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
			}
			binary.Write(&body, binary.BigEndian, field)
		}
		c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(body.Len())), body.Bytes()...))
	}
	if read() == nil {
		return
	}

	write(int32(0), int32(10_000), int64(1), strings.Repeat("p", 16)) // the session
	for frame := read(); frame != nil; frame = read() {
		xid, op := int32(binary.BigEndian.Uint32(frame)), int32(binary.BigEndian.Uint32(frame[4:]))
		if op != zkGetData && op != zkSync && op != zkGetChildren2 {
			write(xid, int64(1), int32(0))
			continue
		}

		name := string(frame[12:][:binary.BigEndian.Uint32(frame[8:])])
		node, ok := f[name]
		var children []any
		for other := range f {
			if other != name && path.Dir(other) == name {
				children = append(children, path.Base(other))
			}
		}

		stat := zk.Stat{
			Cversion:       int32(len(children)),
			NumChildren:    int32(len(children)),
			EphemeralOwner: int64(node.owner),
		}

		switch {
		case !ok:
			write(xid, int64(1), int32(zkNoNode))
		case strings.HasPrefix(name, "/secret"):
			write(xid, int64(1), int32(zkNoAuth))
		case op == zkGetData:
			write(xid, int64(1), int32(0), string(node.value), stat)
		case op == zkSync:
			write(xid, int64(1), int32(0), name)
		default:
			write(append(append([]any{xid, int64(1), int32(0), int32(len(children))}, children...), stat)...)
		}
	}
}

// listen serves the nodes until the test ends, and returns the address for an import.
func (f fakeZooKeeper) listen(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go f.serveConn(c)
		}
	}()
	return foreign.ZooKeeperScheme + l.Addr().String()
}

// An import reads all nodes of a running ZooKeeper, or those below a path, except for its own
// settings.
func TestImportFromZooKeeper(t *testing.T) {
	addr := testnode.MustServe(t)
	nodes := fakeZooKeeper{
		"/": {}, "/zookeeper": {}, "/zookeeper/quota": {value: []byte("x")},
		"/app": {}, "/app/port": {value: []byte("80")}, "/app/zookeeper": {value: []byte("theirs")},
		"/locks": {}, "/locks/a": {value: []byte("me"), owner: 0x100014c9c6c0001},
	}

	from := nodes.listen(t)
	for _, test := range []struct{ from, to, out, errs string }{
		{from, "/all", "2 files written, 0 there already, 0 skipped\n",
			"doozer: left out, because their sessions do not exist in this cluster: 1 file\n" +
				"doozer: left out, as Doozer has no empty directories: 1 directory\n"},
		{from + "/app", "/all/app", "0 files written, 2 there already, 0 skipped\n", ""},
		{from + "/app/port", "/port", "1 file written, 0 there already, 0 skipped\n", ""},
	} {
		var out, errs bytes.Buffer
		run([]string{"-a", addr, "import", test.from, test.to}, nil, &out, &errs)
		assert.Equal(t, test.out, out.String())
		left, caveat, _ := strings.Cut(errs.String(), "doozer: a running ZooKeeper does not show")
		left, line, _ := strings.Cut(left, "doozer: to take this back: doozer undo -change ")
		assert.Equal(t, test.errs, left)
		assert.Equal(t, !strings.HasPrefix(test.out, "0 "), line != "")
		assert.T(t, strings.Contains(caveat, "TTL"), errs.String())
	}
}

// If a node cannot be read, nothing is written.
func TestImportFromZooKeeperFails(t *testing.T) {
	addr := testnode.MustServe(t)
	from := fakeZooKeeper{"/": {}, "/a": {}, "/secret": {}, "/secret2": {}}.listen(t)
	for name, want := range map[string]string{
		from:                "no access to /secret: restart ZooKeeper, and import a dump",
		from + "/none":      "/none: zk: node does not exist",
		"zookeeper://":      "has no server",
		"zookeeper:///path": "has no server",
	} {
		var out, errs bytes.Buffer
		assert.NotEqual(t, 0, run([]string{"-a", addr, "import", name, "/x"}, nil, &out, &errs))
		assert.Equal(t, "", out.String())
		assert.T(t, strings.HasPrefix(errs.String(), "doozer: nothing was written: ") &&
			strings.Contains(errs.String(), want), errs.String())
	}
}
