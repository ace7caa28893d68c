package peer

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// small is the configuration of a node that stores little.
func small(attach ...string) Config {
	cfg := testConfig(attach...)
	cfg.MaxBytes, cfg.Pulse = 1<<20, 50*time.Millisecond
	return cfg
}

// fill has writers at all nodes make files below dir until each is refused.
func fill(t *testing.T, nodes []*running, dir string, size int) (made int64) {
	t.Helper()
	var all sync.WaitGroup
	var count atomic.Int64
	for n, r := range nodes {
		c := r.dial(t)
		for w := range 4 {
			all.Go(func() {
				for i := 0; ; i++ {
					_, err := c.Set(t.Context(), fmt.Sprintf("%s/%d-%d-%d", dir, n, w, i), client.Missing,
						make([]byte, size))
					if errors.Is(err, client.ErrQuota) {
						return
					}
					if err != nil {
						t.Error(err)
						return
					}
					count.Add(1)
				}
			})
		}
	}
	all.Wait()
	return count.Load()
}

// Writers at three members and a follower fill the store. Then it only takes writes that do not
// make it larger, and those of the cluster itself. It takes all writes again when there is room.
func TestFull(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, small)
		nodes = append(nodes, start(t, small(nodes[0].Started.Addr)))
		const size = 10_000
		made := fill(t, nodes, "/f", size)
		fill(t, nodes, "/rest", 0)
		for _, r := range nodes {
			assert.Equal(t, nil, r.Local.Sync(t.Context()))
			used := r.Store.Sizes().Bytes
			under := int64(len(nodes)) * 4 * (size + 200) // the writes that all writers can have in progress
			assert.T(t, used > 1<<20-400 && used < 1<<20+under, used)
		}

		for _, r := range nodes {
			c := r.dial(t)
			_, err := c.Set(t.Context(), "/f/0-0-0", client.Clobber, make([]byte, size))
			assert.Equal(t, nil, err)
			_, err = c.Set(t.Context(), "/f/0-0-0", client.Clobber, make([]byte, 2*size))
			assert.T(t, errors.Is(err, client.ErrQuota), err)
			assert.T(t, strings.Contains(err.Error(), "over quota: the store has "), err)
			_, err = c.Commit(t.Context(), new(client.Txn).Set("/f/new", client.Missing, make([]byte, size)))
			assert.T(t, errors.Is(err, client.ErrQuota), err)
			s, err := c.NewSession(t.Context())
			assert.Equal(t, nil, err)
			_, err = s.Set(t.Context(), "/f/new", client.Missing, make([]byte, size))
			assert.T(t, errors.Is(err, client.ErrQuota), err)
			// Locks have a reserve. The first lock beyond it is refused, and does not wait.
			locks := 0
			for err = nil; err == nil; locks++ {
				_, err = s.Lock(t.Context(), fmt.Sprint("/locks/", strings.Repeat("x", 500), locks))
			}
			assert.T(t, errors.Is(err, client.ErrQuota) && locks > 10, err, locks)
			assert.Equal(t, nil, s.Close(t.Context()))
			pulse := r.file(ctl.NodeFile(r.ID, ctl.Applied))
			poll.Until(t, "a pulse", func() bool { return r.file(ctl.NodeFile(r.ID, ctl.Applied)) != pulse })
		}

		c := nodes[3].dial(t)
		for f, err := range c.Walk(t.Context(), "/f/*") {
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, c.Del(t.Context(), f.Path, f.Rev))
		}
		again := fill(t, nodes, "/g", size)
		assert.T(t, again > made-16 && again < made+16, made, again)
	})
}

// A directory's quota is that of the cluster, whatever each node's bound, and changes while it
// runs.
//
// Promise: over-quota-changes-nothing
func TestQuota(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		c := nodes[0].dial(t)
		set := func(path, value string) error {
			_, err := c.Set(t.Context(), path, client.Clobber, []byte(value))
			return err
		}

		quota := func(size string) {
			t.Helper()
			assert.Equal(t, nil, set("/ctl/quota/config", size))
			for _, r := range nodes {
				assert.Equal(t, nil, r.Local.Sync(t.Context()))
				poll.Until(t, "it is counted", func() bool { return len(r.Store.Quotas()) == 1 })
			}
		}

		assert.Equal(t, nil, set("/config/before", "x"))
		quota("20kB")
		fill(t, nodes, "/config", 1000)
		err := set("/config/new", strings.Repeat("x", 1000))
		assert.T(t, errors.Is(err, client.ErrQuota), err)
		assert.T(t, strings.Contains(err.Error(), "of 20000 bytes (/ctl/quota/config), and this adds 1161"), err)
		assert.Equal(t, nil, set("/conf", strings.Repeat("x", 30000)))
		quota("60kB") // writers at several nodes may have passed it
		assert.Equal(t, nil, set("/config/new", strings.Repeat("x", 1000)))
		quota("10kB")
		assert.Equal(t, nil, set("/config/new", "x"))
		assert.T(t, errors.Is(set("/config/new", "xy"), client.ErrQuota))
		assert.T(t, set("/ctl/quota/config", "as much as you like") != nil)
		assert.T(t, errors.Is(set("/config/new", "xy"), client.ErrQuota)) // the quota is still in force
		nodes[0].writeUnchecked(t, "/ctl/quota/config", "as much as you like")
		poll.Until(t, "a complaint", func() bool { return nodes[1].logs.count("as much as you like") > 0 })
		fill := strings.Repeat("x", 100_000)
		assert.Equal(t, nil, set("/config/new", fill))
		assert.Equal(t, nil, c.Del(t.Context(), "/ctl/quota/config", client.Clobber))
		assert.Equal(t, nil, set("/config/newer", fill))
	})
}

// maxBytes returns the bound by which a node judges writes.
func maxBytes(r *running) int64 { return r.Store.Sizes().MaxBytes }

// All nodes go by the member that has the least room, and released members, which announce nothing,
// do not matter.
func TestSmallestMemberBoundsTheTree(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Members, cfg.MaxBytes, cfg.Pulse = 2, 3e6, 20*time.Millisecond
		first := start(t, cfg)
		other := testConfig(first.Started.Addr)
		other.MaxBytes = 1e6
		second := start(t, other)
		poll.Until(t, "both know", func() bool { return maxBytes(first) == 1e6 && maxBytes(second) == 1e6 })

		spare := testConfig(first.Started.Addr)
		spare.MaxBytes = 10
		third := start(t, spare)
		poll.Until(t, "a follower's own does not count", func() bool { return maxBytes(third) == 1e6 })

		c, err := client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), first.Started.Addr)
		assert.Equal(t, nil, err)
		defer c.Close()
		_, err = c.Set(t.Context(), ctl.NodeFile(second.ID, ctl.MaxBytes), client.Clobber, nil)
		assert.Equal(t, nil, err)
		poll.Until(t, "it is announced again", func() bool {
			value, _, err := c.Get(t.Context(), ctl.NodeFile(second.ID, ctl.MaxBytes))
			return err == nil && string(value) == "1000000"
		})
	})
}

// Of the members that lack memory, only a minority leaves its clients to the others.
func TestMembersCompareTheirMemory(t *testing.T) {
	const unknown = 0 // The node cannot measure its memory, and announces no room.
	for _, c := range []struct {
		rooms       []int64
		hasOwnLimit bool
		want        []bool
	}{
		{[]int64{9, 9, 1}, false, []bool{false, false, true}},
		{[]int64{1, 1, 1}, false, []bool{false, false, false}},
		{[]int64{1, 1, 9}, false, []bool{false, false, false}},
		{[]int64{1, unknown}, false, []bool{true}},
		{[]int64{1, unknown}, true, []bool{false}},
		{[]int64{1, 9}, true, []bool{true}},
		{[]int64{1}, false, []bool{false}},
		{[]int64{1000, 1001, 1002}, false, []bool{false, false, false}},
	} {
		virtual.Run(t, func(t *testing.T) {
			var addrs []string
			for _, room := range c.rooms {
				cfg := testConfig(addrs...)
				if addrs == nil {
					cfg.Members = len(c.rooms)
				}
				cfg.TreeRoom, cfg.MaxBytesFits = room, !c.hasOwnLimit
				cfg.MemoryShortage = func(int64) *proto.MemoryShortage { return &proto.MemoryShortage{Raised: true} }
				cfg.Settings = func() *proto.SettingsStatus { return new(proto.SettingsStatus) }
				addrs = append(addrs, start(t, cfg).Started.Addr)
			}
			time.Sleep(5 * time.Second)
			for i, want := range c.want {
				one, err := client.Config{Pinned: true, DialContext: virtual.Dialer(t)}.Dial(t.Context(), addrs[i])
				assert.Equal(t, nil, err)
				defer one.Close()
				st, err := one.Status(t.Context())
				assert.Equal(t, nil, err)
				assert.Equal(t, want, st.Memory.OthersHaveMore, c, i)
				assert.Equal(t, []string{"memory"}, st.Settings.Pending)
			}
		})
	}
}

// A node that is too small for the tree raises its limit once, and not each time it takes a slot.
func TestRejoiningNodeKeepsRaisedLimit(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.Members, cfg.MaxBytes = 2, 1e7
		large := start(t, cfg)
		c := large.dial(t)
		joinAt := func(treeBytes int) (limit int64) {
			_, err := c.Set(t.Context(), "/data", client.Clobber, make([]byte, treeBytes))
			assert.Equal(t, nil, err)
			cfg := testConfig(large.Started.Addr)
			cfg.MaxBytes, cfg.MaxBytesFits, cfg.Drain = 1e5, true, 10*time.Second
			small := start(t, cfg)
			time.Sleep(5 * time.Second)
			limit = maxBytes(large)
			small.kill(t)
			poll.Until(t, "the small node has left", func() bool { return maxBytes(large) == 1e7 })
			return limit
		}

		raised := joinAt(400_000)
		assert.T(t, 450_000 <= raised && raised < 470_000, "the first limit is ", raised)
		assert.Equal(t, raised, joinAt(440_000))
		raised = joinAt(800_000)
		assert.T(t, 900_000 <= raised && raised < 920_000, "the limit of a tree that has grown meanwhile is ", raised)
	})
}

// Concurrent writers have taken the tree beyond its limit. A node with the same memory then joins members
// that announce only their limit.
func TestOvershotTreeNeedsNoMoreMemory(t *testing.T) {
	const limit = 1_000_000
	for treeBytes, lacksMemory := range map[int]bool{limit * 103 / 100: false, limit * 3 / 2: true} {
		virtual.Run(t, func(t *testing.T) {
			cfg := testConfig()
			cfg.Members, cfg.MaxBytes = 2, limit
			old := start(t, cfg)
			for i := range treeBytes / 10_000 { // The limit of the tree refuses no user.
				old.writeUnchecked(t, fmt.Sprint(ctl.Users, "/u", i), strings.Repeat("x", 10_000))
			}

			cfg = testConfig(old.Started.Addr)
			cfg.MaxBytes, cfg.MaxBytesFits, cfg.TreeRoom = limit, true, limit
			cfg.MemoryShortage = func(bytes int64) *proto.MemoryShortage {
				if bytes <= limit {
					return nil
				}
				return new(proto.MemoryShortage)
			}
			upgraded := start(t, cfg)
			time.Sleep(5 * time.Second)
			st, err := upgraded.Local.Status(t.Context())
			assert.Equal(t, nil, err)
			assert.Equal(t, lacksMemory, st.Memory != nil, treeBytes)
			assert.Equal(t, "", new(health.FirstMemory).Check(st).Why)
		})
	}
}
