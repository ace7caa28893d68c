package membership

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// loneNode is the only node of its cluster, and applies each write at once.
type loneNode struct {
	Node
	st *store.Store
}

func (n loneNode) Write(_ context.Context, mutation []byte) (int64, error) {
	seqn := n.st.View().Applied() + 1
	return seqn, n.st.Apply([]store.Entry{{Seqn: seqn, Mutation: mutation}}, seqn, nil)[0]
}

// A node that gave a sign of life since it was judged is not forgotten.
func TestForgetNotTheLiving(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	k := New(Config{Node: loneNode{st: st}, Store: st, Log: slog.New(slog.DiscardHandler)})
	id := handshake.NewID()
	write := func(entry, value string) {
		assert.Equal(t, nil, k.writeSteps(t.Context(), []store.Step{
			{Kind: store.Set, Path: ctl.NodeFile(id, entry), Value: []byte(value), Rev: store.Clobber},
		}))
	}

	write(ctl.Addr, "127.0.0.1:2")
	write(ctl.Applied, "1")
	v := st.View()
	write(ctl.Addr, "127.0.0.1:1")
	assert.T(t, errors.Is(k.removeNode(t.Context(), v, id), store.ErrRevMismatch))
	assert.Equal(t, 2, len(registry.FilesOf(st.View(), id)))
	assert.Equal(t, nil, k.removeNode(t.Context(), st.View(), id))
	assert.Equal(t, 0, len(registry.FilesOf(st.View(), id)))
}

// A node that the others have removed takes no slot, whether its tree shows that already or not.
func TestSlotNeedsRegistration(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	me := &handshake.Identity{ID: handshake.NewID(), Addr: "127.0.0.1:1", Journal: "J"}
	k := New(Config{Node: loneNode{st: st}, Me: me, Store: st, Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, k.writeSteps(t.Context(), []store.Step{
		{Kind: store.Set, Path: ctl.SlotFile("0"), Value: nil, Rev: store.Missing},
	}))
	assert.Equal(t, nil, k.registerSelf(t.Context(), k.Store.View()))
	before := st.View()
	free, ok := registry.SlotOf(before, "")
	assert.T(t, ok)

	for _, entry := range []string{ctl.Addr, ctl.Journal} {
		assert.Equal(t, nil, k.writeSteps(t.Context(), []store.Step{
			{Kind: store.Del, Path: ctl.NodeFile(me.ID, entry), Rev: store.Clobber},
		}))
		assert.Equal(t, 0, len(k.stepsIntoSlot(st.View(), free)), entry)
		assert.Equal(t, nil, k.registerSelf(t.Context(), k.Store.View()))
	}
	assert.T(t, errors.Is(k.writeSteps(t.Context(), k.stepsIntoSlot(before, free)), store.ErrRevMismatch))
	assert.Equal(t, nil, k.writeSteps(t.Context(), k.stepsIntoSlot(st.View(), free)))
}
