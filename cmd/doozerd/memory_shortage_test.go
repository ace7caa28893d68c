package main

import (
	"fmt"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/memlimit"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

func TestMemoryShortage(t *testing.T) { synctest.Test(t, testMemoryShortage) }

func testMemoryShortage(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(noHeapLimit))
	root := fstest.MapFS{}
	startWith := func(opt *options, memory int64) (cfg peer.Config) {
		root["proc/meminfo"] = &fstest.MapFile{Data: fmt.Appendf(nil, "MemTotal: %d kB\n", memory>>10)}
		opt.reportMemory(&cfg, memlimit.NewReader(root))
		return cfg
	}

	const tree = 163e6
	for needed, opt := range map[int64]*options{1280 << 20: {}, 1536 << 20: {etcd: etcdOptions{addr: ":2379"}}} {
		small := startWith(opt, 256<<20)
		assert.Equal(t, &proto.MemoryShortage{Source: "the machine's memory", Bytes: 256 << 20, Needed: needed},
			small.MemoryShortage(tree))
		assert.T(t, small.MemoryShortage(small.TreeRoom+5000) == nil, "a tree that is merely full lacks memory")

		cured := startWith(opt, needed)
		assert.T(t, cured.MemoryShortage(tree) == nil && tree < cured.TreeRoom*9/10, "the advice is too low")
		time.Sleep(limitsMaxAge)
		assert.T(t, small.MemoryShortage(tree).Raised, "a running node misses that it has got more memory")
	}
	assert.T(t, startWith(new(options), 64<<30).MemoryShortage(5*maxTree) == nil, "a large machine lacks memory")

	debug.SetMemoryLimit(1 << 30)
	assert.Equal(t, &proto.MemoryShortage{Source: goLimit, Bytes: 1 << 30, Needed: 2 << 30},
		startWith(new(options), 64<<30).MemoryShortage(550e6))
}

func TestLoweredMemoryIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(noHeapLimit))
		root := fstest.MapFS{"proc/self/limits": {Data: []byte("Max data size 4294967296 unlimited bytes\n")}}
		setMemory := func(memory int64) {
			root["proc/meminfo"] = &fstest.MapFile{Data: fmt.Appendf(nil, "MemTotal: %d kB\n", memory>>10)}
			time.Sleep(limitsMaxAge)
		}
		setMemory(2 << 30)
		var cfg peer.Config
		new(options).reportMemory(&cfg, memlimit.NewReader(root))
		assert.T(t, cfg.MemoryShortage(80e6) == nil)

		setMemory(512 << 20)
		assert.Equal(t, &proto.MemoryShortage{Source: "the machine's memory", Bytes: 512 << 20, Needed: 768 << 20, Lowered: true},
			cfg.MemoryShortage(80e6))
		assert.T(t, cfg.MemoryShortage(50e6) == nil, "a tree that still fits lacks memory")

		root["proc/self/statm"] = &fstest.MapFile{Data: []byte("1040000 1 0 0 0 1040000 0\n")}
		setMemory(2 << 30)
		assert.T(t, cfg.MemoryShortage(80e6) == nil, "the growth of the heap counts as a lower ulimit")

		root["proc/self/limits"] = &fstest.MapFile{Data: []byte("Max data size 268435456 unlimited bytes\n")}
		time.Sleep(limitsMaxAge)
		assert.Equal(t, &proto.MemoryShortage{Source: "ulimit -d", Bytes: 256 << 20, Needed: 512 << 20, Lowered: true},
			cfg.MemoryShortage(80e6))
	})
}
