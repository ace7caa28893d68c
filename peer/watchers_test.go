package peer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/followers"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// One node lists the watches at another one, in several parts, and names that node once it has ended.
func TestWatchersOfAllNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, nodes := t.Context(), guardedCluster(t, 3)
		admin := nodes[0].enter(t, "rw")
		shop := nodes[1].enterAsUser(t, setUser(t, admin, "shop", "read /app/**"))
		const watches = 600
		for range watches {
			w, err := shop.Watch(ctx, "/app/*", 0)
			assert.Equal(t, nil, err)
			defer w.Close()
		}
		q := &proto.WatchersQuery{Paths: []string{"/app"}, AskMs: 1000}
		assert.T(t, errors.Is(first(shop.Watchers(ctx, q)), client.ErrPermission))

		list, err := admin.Watchers(ctx, q)
		assert.Equal(t, nil, err)
		w := list.Watchers[0]
		assert.Equal(t, []any{watches, 0, "shop", "/app/*", nodes[1].Addr, "tcp", proto.Watcher_PLAIN},
			[]any{len(list.Watchers), len(list.Silent), w.User, w.Glob, w.Node, w.Port, w.State})

		nodes[1].kill(t)
		list, err = admin.Watchers(ctx, q)
		assert.Equal(t, nil, err)
		assert.Equal(t, nodes[1].Addr, list.Silent[0].Addr)
	})
}

// stuckWatch is a followers.Source whose stream never asks.
type stuckWatch struct{ wakes atomic.Int64 }

func (*stuckWatch) Quiet() bool { return false }
func (w *stuckWatch) Wake()     { w.wakes.Add(1) }

// Otherwise a client could start any number of lists at the other nodes, by cancelling each one.
func TestCancelledListEndsAtTheOtherNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := guardedCluster(t, 2)
		entry, watch := new(followers.Entry), new(stuckWatch)
		nodes[1].node.limits.Followers.Add(entry, followers.Follower{Glob: store.MustCompileGlob("/app"), Mirror: "m"}, new(api.Holder))
		entry.Attach(watch, 1)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		nodes[0].node.Watchers(ctx, &proto.WatchersQuery{Paths: []string{"/app"}, Rev: 1, AskMs: 5000})
		time.Sleep(time.Second)
		wakes := watch.wakes.Load()
		time.Sleep(time.Second)
		assert.T(t, wakes > 0 && wakes == watch.wakes.Load(), wakes, watch.wakes.Load())
	})
}

// A node deletes its registration before it sends its clients away. The list names it for as long as that may take.
func TestWatchersNameANodeThatHasJustLeft(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, func(attach ...string) Config {
			cfg := testConfig(attach...)
			cfg.Drain = 10 * time.Second
			return cfg
		})
		silent := func() []*proto.SilentNode {
			return nodes[0].node.Watchers(t.Context(), &proto.WatchersQuery{Paths: []string{"/app"}, Rev: 1}).Silent
		}
		assert.Equal(t, 0, len(silent()))
		nodes[2].stop()
		poll.Until(t, "the node is named as one that has left", func() bool {
			list := silent()
			return len(list) == 1 && list[0].Addr == nodes[2].Addr && strings.Contains(list[0].Error, "just left")
		})
		poll.Until(t, "the list is complete", func() bool { return len(silent()) == 0 })
	})
}

// Reports that arrive at another node reach their mirrors, and only those who may write see the rejections.
func TestReportsAreForwarded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, nodes := t.Context(), guardedCluster(t, 2)
		registry, id := &nodes[1].node.limits.Followers, nodes[1].node.me.ID
		entries := make([]*followers.Entry, 50)
		for i := range entries {
			entries[i] = new(followers.Entry)
			f := followers.Follower{Glob: store.MustCompileGlob("/app/*"), Mirror: fmt.Sprint(i)}
			registry.Add(entries[i], f, new(api.Holder))
		}
		token := registry.AddStream(id, "", entries)
		var reporting sync.WaitGroup
		for i := range entries {
			reporting.Go(func() {
				r := &proto.ForwardedReport{Stream: token, Watch: int32(i), Report: &proto.MirrorReport{Number: 1, Rejection: "no"}}
				if err := nodes[0].node.ForwardReports(ctx, id, []*proto.ForwardedReport{r}); err != nil {
					t.Error(err)
				}
			})
		}
		reporting.Wait()

		admin := nodes[1].enter(t, "rw")
		for i, c := range []struct {
			rule string
			want []proto.Rejection
		}{
			{"write /app/**", []proto.Rejection{{Glob: "/app/*", Mirrors: 50}}},
			{"read /**", []proto.Rejection{{Mirrors: 50}}},
			{"write /other/**", nil},
		} {
			st, err := nodes[1].enterAsUser(t, setUser(t, admin, fmt.Sprint("u", i), c.rule)).Status(ctx)
			assert.Equal(t, nil, err)
			assert.Equal(t, c.want, st.Rejections, c.rule)
		}

		nodes[1].kill(t)
		assert.NotEqual(t, nil, nodes[0].node.ForwardReports(ctx, id, nil))
		poll.Until(t, "no queue is left", func() bool {
			nodes[0].node.reports.mu.Lock()
			defer nodes[0].node.reports.mu.Unlock()
			return len(nodes[0].node.reports.next) == 0
		})
	})
}
