package peer

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// underWrites has clients write through a node while deed is done: 64 times in 5 ms.
func underWrites(t *testing.T, r *running, deed func()) {
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()

	for i := range 4 {
		c := r.dial(t)
		for j := range 16 {
			wg.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					_, err := c.Set(ctx, fmt.Sprint("/w/", i, "-", j), client.Clobber, []byte(strconv.Itoa(n)))
					assert.T(t, err == nil || ctx.Err() != nil, err)
					time.Sleep(5 * time.Millisecond)
				}
			})
		}
	}
	deed()
}

// While a snapshot arrives and becomes a tree, more is written than the log keeps. The receiver can
// continue nevertheless.
func TestSnapshotOutlastsTheLog(t *testing.T) { virtual.Run(t, snapshotOutlastsTheLog) }

func snapshotOutlastsTheLog(t *testing.T) {
	cfg := testConfig()
	cfg.LogSeqns = 2000 // more than is written between two deltas
	r := start(t, cfg)
	me := *r.node.me
	me.ID = handshake.NewID()
	var begun int64
	buildSlowly := func(tree *snapshot.Tree) (*store.Store, error) {
		begun = tree.Applied
		st, err := store.Restore(store.Config{}, begun, tree.Rev, tree.Files())
		poll.Until(t, "the log to have moved on", func() bool {
			return r.Store.View().Applied() > begun+2*cfg.LogSeqns
		})
		return st, err
	}

	underWrites(t, r, func() {
		s, err := snapshot.Fetch(virtual.Context(t), r.Started.Addr, &me, 0, nil, buildSlowly)
		assert.Equal(t, nil, err)
		applied := s.Consensus.Applied
		assert.Equal(t, applied, s.Store.View().Applied())
		assert.Tf(t, applied > begun+cfg.LogSeqns, "the snapshot is at %d, want it a log beyond %d", applied, begun)
		assert.Tf(t, keeps(t, r, applied), "the log no longer has the entries after %d, want them kept", applied)
	})
}

func TestLinkedNodeCopiesNoTree(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		resume := pauseLoops(t, nodes[2])
		_, err := nodes[0].dial(t).Set(t.Context(), "/a", client.Clobber, nil)
		assert.Equal(t, nil, err)

		time.AfterFunc(100*time.Millisecond, resume)
		_, err = nodes[2].node.fetchNewer(virtual.Context(t), nodes[0].Started.Addr)
		assert.Equal(t, errLinkSuffices, err)
	})
}

// A node that fell behind takes a large tree, and its loop continues: it runs turns while another
// goroutine builds the tree.
func TestLoopGoesOnWhileBehind(t *testing.T) { virtual.Run(t, loopGoesOnWhileBehind) }

func loopGoesOnWhileBehind(t *testing.T) {
	var behind atomic.Pointer[running]
	var turns atomic.Int64 // while the tree is built
	cfg := testConfig()
	cfg.Addr, cfg.LogSeqns = freeAddrs(t, 1)[0], 1000
	cfg.Restore = &Restore{Rev: 1000, Files: manyFiles(10_000)}
	cfg.Advertise = slowLink(t, cfg.Addr, func() {
		time.Sleep(time.Millisecond) // the receiver takes what has come
		r := behind.Load()
		if r == nil {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if builds, _ := askLoop(ctx, r.node, func(*loop) bool { return isBuildingTree() }); builds {
			turns.Add(1)
		}
	})

	first := start(t, cfg)
	spare := start(t, testConfig(first.Started.Addr))
	fallBehind(t, first, spare)
	behind.Store(spare)
	poll.Until(t, "the spare to catch up", func() bool { return spare.logs.count("took a snapshot") > 0 })
	assert.Tf(t, turns.Load() > 0, "the loop ran no turn while the tree was built, want some")
}

// A follower still gets a newer tree from a member that answers only at a seed.
func TestReattachWithoutLink(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Addr = freeAddrs(t, 1)[0]
		proxy := relay.To(t, cfg.Addr)
		cfg.Advertise = proxy.Addr()
		member, follower := start(t, cfg), start(t, testConfig(cfg.Addr))

		time.Sleep(time.Second) // until the follower has linked and registered
		proxy.StopListening()
		follower.node.inbox.call(func(l *loop) { l.closeLink(l.remoteOf(member.node.me.ID)) })
		time.Sleep(2 * time.Second)
		missed := member.node.st.View().Rev()
		assert.T(t, follower.node.st.View().Rev() < missed)
		poll.Until(t, "the follower to catch up", func() bool { return follower.node.st.View().Rev() >= missed })
	})
}

// isBuildingTree reports whether a goroutine is building the tree that replaces a node's own.
func isBuildingTree() bool {
	stacks := make([]byte, 1<<20)
	return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("store.(*Store).Successor("))
}

// manyFiles are n small files in a thousand directories.
func manyFiles(n int) func(yield func(store.File, error) bool) {
	return func(yield func(store.File, error) bool) {
		for i := range n {
			if !yield(store.File{Path: fmt.Sprint("/d", i%1000, "/f", i), Value: make([]byte, 100)}, nil) {
				return
			}
		}
	}
}

// fallBehind stops a node's loop until another node's log no longer has the entries that it lacks.
func fallBehind(t *testing.T, writer, sleeper *running) {
	release := make(chan struct{})
	defer close(release)
	sleeper.node.inbox.call(func(*loop) { <-release })
	lacking := sleeper.Store.View().Applied() + writer.node.cfg.Alpha // no message with a later entry has reached it
	underWrites(t, writer, func() {
		poll.Until(t, "the log to move on", func() bool {
			return !keeps(t, writer, lacking)
		})
	})
}

// keeps reports whether a node keeps all that it applied after a seqn.
func keeps(t *testing.T, r *running, after int64) bool {
	since, ok := askLoop(t.Context(), r.node, func(l *loop) *proto.Learned {
		return snapshot.LearnedSince(l.machine, l.st.View().Applied(), after)
	})
	assert.T(t, ok)
	return since != nil
}
