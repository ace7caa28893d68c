package membership

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/store"
)

// slowNode is a member whose writes take a minute each.
type slowNode struct{ Node }

func (slowNode) Write(context.Context, []byte) (int64, error) {
	time.Sleep(time.Minute)
	return 0, nil
}

func (slowNode) Cluster(context.Context) (c Cluster, ok bool) {
	c.Writable = true
	return c, true
}

// A node that leaves waits until it has stopped to write for itself, but no longer than Drain.
func TestLeaveAwaitsUpkeep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, err := store.New(store.Config{})
		assert.Equal(t, nil, err)
		me := &handshake.Identity{ID: handshake.NewID(), Addr: "h:1"}
		k := New(Config{
			Node:  slowNode{},
			Me:    me,
			Store: st,
			Log:   slog.New(slog.DiscardHandler),
			Now:   func() int64 { return time.Now().UnixNano() },
			Pulse: time.Hour,
			Drain: time.Second,
		})

		for i, f := range k.registration() {
			m, err := store.EncodeSet(f.Path, f.Value, store.Clobber)
			assert.Equal(t, nil, err)
			st.Apply([]store.Entry{{Seqn: int64(i + 1), Mutation: m}}, int64(i+1), nil)
		}

		serving, leave := context.WithCancel(t.Context())
		go k.Run(t.Context(), serving)
		synctest.Wait() // it writes that it takes writes
		leave()
		begun := time.Now()
		k.awaitStop(t.Context())
		assert.Equal(t, time.Second, time.Since(begun))
		k.Drain = time.Hour
		k.awaitStop(t.Context())
		assert.Equal(t, time.Minute, time.Since(begun))
	})
}
