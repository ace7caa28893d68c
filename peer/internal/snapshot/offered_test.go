package snapshot

import (
	"errors"
	"net"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/access"
)

func TestOfferedState(t *testing.T) {
	st := treeOf(t, "/a", "/b/c", "/d")
	identity := func(stage proto.Stage) *handshake.Identity {
		return &handshake.Identity{
			ID:      handshake.NewID(),
			Cluster: "c",
			Alpha:   512,
			Addr:    "127.0.0.1:1",
			Secrets: access.Open(),
			Stage:   stage,
		}
	}

	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	for _, stage := range []proto.Stage{proto.Stage_NONE, proto.Stage_TAKING} {
		sent := make(chan error, 1)
		go func() {
			nc, err := l.Accept()
			if err != nil {
				sent <- err
				return
			}

			conn := proto.NewConn(nc, proto.ConnConfig{})
			defer conn.Close()
			b, err := handshake.ReadFrame(conn)
			var req proto.Request
			if err = errors.Join(err, req.UnmarshalVT(b)); err == nil {
				var hello *proto.Hello
				hello, err = handshake.Answer(conn, &req, identity(stage))
				if err == nil && (!hello.Snapshot || !hello.Offered) {
					err = errors.New("it asks for something else")
				}
			}
			if err == nil {
				_ = SendOffered(conn, st, NewCopies(func() int64 { return 1 })) // it ends with the connection
			}
			sent <- err
		}()

		count := 0
		err = FetchOffered(t.Context(), l.Addr().String(), identity(proto.Stage_TAKING), func(tree *Tree) error {
			assert.Equal(t, st.Rev(), tree.Rev)
			for f := range tree.Files() {
				value, rev := st.Get(f.Path)
				assert.Equal(t, string(value), string(f.Value))
				assert.Equal(t, rev, f.Rev)
				count++
			}
			return nil
		})
		assert.Equal(t, nil, err)
		assert.Equal(t, 3, count)
		assert.Equal(t, nil, <-sent)
	}
}
