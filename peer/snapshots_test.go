package peer

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// underWrites has clients write through a node, as quickly as they can, while deed is done.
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
				}
			})
		}
	}
	deed()
}

// While a snapshot arrives and becomes a tree, more is written than the log keeps. The receiver can
// continue nevertheless.
func TestSnapshotOutlastsTheLog(t *testing.T) {
	cfg := testConfig()
	cfg.LogSeqns = 20_000 / slowdown // more than a fast machine writes between two tellings
	r := start(t, cfg)
	me := *r.node.me
	me.ID = handshake.NewID()
	outrun := func() int { return r.logs.count("more is written meanwhile") }
	underWrites(t, r, func() {
		until(t, "a tree from which one can follow", func() bool {
			var begun int64
			before := outrun()
			s, err := snapshot.Fetch(t.Context(), r.Started.Addr, &me, 0, nil,
				func(tree *snapshot.Tree) (*store.Store, error) {
					begun = tree.Applied
					st, err := store.Restore(store.Config{}, begun, tree.Rev, tree.Files())
					until(t, "the log to have moved on", func() bool {
						return r.Store.View().Applied() > begun+2*cfg.LogSeqns
					})
					return st, err
				})
			if err != nil { // a busy machine can pause the sender until the log has moved past it
				t.Log(err)
				until(t, "the sender to log that it was outrun", func() bool { return outrun() > before })
				return false
			}
			assert.Equal(t, s.Consensus.Applied, s.Store.View().Applied())
			return keeps(t, r, s.Consensus.Applied) && s.Consensus.Applied > begun+cfg.LogSeqns
		})
	})
}

// A node that fell behind takes a large tree, and its loop continues: no turn takes as long as
// building the tree.
func TestLoopGoesOnWhileBehind(t *testing.T) {
	large := func(attach ...string) Config {
		cfg := testConfig(attach...)
		cfg.LogSeqns = 1000
		if len(attach) == 0 {
			cfg.Restore = &Restore{Rev: 1000, Files: manyFiles(100_000 / slowdown)}
		}
		return cfg
	}

	first := start(t, large())
	spare := start(t, large(first.Started.Addr))
	v := first.Store.View()
	begun := time.Now()
	_, err := store.Restore(store.Config{}, v.Applied(), v.Rev(), func(yield func(store.File) bool) {
		v.Files(func(path string, value []byte, rev int64) bool {
			return yield(store.File{Path: path, Value: value, Rev: rev})
		})
	})

	assert.Equal(t, nil, err)
	planting := time.Since(begun)
	until(t, "a short break", func() bool {
		taken := spare.logs.count("took a snapshot")
		fallBehind(t, first, spare)
		longest := time.Duration(0)
		until(t, "the spare to catch up", func() bool {
			asked := time.Now()
			_, ok := askLoop(t.Context(), spare.node, func(*loop) bool { return true })
			assert.T(t, ok)
			longest = max(longest, time.Since(asked))
			return spare.logs.count("took a snapshot") > taken
		})
		t.Logf("the loop's longest turn: %v, and to plant the tree takes %v", longest, planting)
		return longest < planting/2
	})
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
		until(t, "the log to move on", func() bool {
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
