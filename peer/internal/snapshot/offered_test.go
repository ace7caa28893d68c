package snapshot

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestOfferedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := netenv.With(t.Context(), new(memnet.Network))
		st := clusterTree(t, store.Config{})
		identity := func(stage proto.Stage) *handshake.Identity {
			return &handshake.Identity{
				ID:      handshake.NewID(),
				Release: "v1",
				Cluster: "c",
				Alpha:   512,
				Addr:    "127.0.0.1:1",
				Secrets: access.Open(),
				Stage:   stage,
			}
		}

		l, err := netenv.Listen(ctx, "127.0.0.1:0")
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
					_ = SendOffered(conn, st, nil, NewCopies(func() int64 { return 1 })) // it ends with the connection
				}
				sent <- err
			}()

			got, err := FetchOffered(ctx, l.Addr().String(), identity(proto.Stage_TAKING), nil,
				func(tree *Tree) (*store.Store, error) {
					return store.Restore(store.Config{}, tree.Applied, tree.Rev, tree.Files())
				})
			assert.Equal(t, nil, err)
			assert.Equal(t, st.View().Rev(), got.View().Rev())
			assert.Equal(t, filesIn(st.View()), filesIn(got.View()))
			assert.Equal(t, nil, <-sent)
		}
	})
}
