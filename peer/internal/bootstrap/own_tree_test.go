package bootstrap

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// fetchOfferOf fetches a tree from a node that offers it.
func fetchOfferOf(ctx context.Context, offered, base *store.Store, build snapshot.Builder) error {
	sender, receiver := identity(), identity()
	sender.Secrets, receiver.Secrets = access.Open(), access.Open()
	l, err := netenv.Listen(ctx, "127.0.0.1:0")
	if err != nil {
		return err
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer l.Close()

	sending.Go(func() { // the receiver reports each failure
		nc, err := l.Accept()
		if err != nil {
			return
		}
		conn := proto.NewConn(nc, proto.ConnConfig{})
		defer conn.Close()
		var req proto.Request
		if frame, err := handshake.ReadFrame(conn); err != nil || req.UnmarshalVT(frame) != nil {
			return
		}
		if hello, err := handshake.Answer(conn, &req, sender); err == nil {
			_ = snapshot.SendOffered(conn, offered, hello.Base, snapshot.NewCopies(func() int64 { return 1 }))
		}
	})
	_, err = snapshot.FetchOffered(ctx, l.Addr().String(), receiver, base, build)
	return err
}

// A node whose sender hangs up keeps its tree for the next attempt, unless it had to undo revisions.
func TestFailedUndoLeadsToWholeCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := netenv.With(t.Context(), new(memnet.Network))
		first, err := store.Restore(store.Config{}, 5, 5, slices.Values([]store.File{{Path: ctl.ID, Value: []byte("A"), Rev: 5}}))
		assert.Equal(t, nil, err)
		treeAt := func(rev int64, gaps ...store.Gap) *store.Store {
			r, err := first.Replay(store.Config{})
			assert.Equal(t, nil, err)
			st, err := r.Store(rev, rev, gaps...)
			assert.Equal(t, nil, err)
			return st
		}
		recovered := treeAt(1000, store.Gap{After: 5, Before: 1000})

		for rev, want := range map[int64]error{5: io.EOF, 6: nil} {
			own := ownTree{st: treeAt(rev), release: func() {}, findings: new(Findings)}
			err := own.fetch(&Config{Log: slog.New(slog.DiscardHandler)}, "a:1", func(base *store.Store, build snapshot.Builder) error {
				assert.Equal(t, nil, fetchOfferOf(ctx, recovered, base, build))
				if base != nil {
					return io.EOF
				}
				return nil
			})
			assert.Equal(t, want, err, rev)
			assert.Equal(t, want == nil, own.st == nil, rev)
			assert.Equal(t, int64(0), own.findings.WrongUpTo, rev)
		}
	})
}
