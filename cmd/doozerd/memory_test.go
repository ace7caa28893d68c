package main

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/sys/memlimit"
	"github.com/ha/doozer/store"
)

// doc/limits.md has the tree that each amount of memory allows, and a rule that gives enough
// memory for every tree.
func TestDivide(t *testing.T) {
	const path = "../../doc/limits.md"
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	trees := func(bytes int64) (shared, own int64) {
		return divideMemory(memlimit.Limit{Bytes: bytes, Shared: true}).tree, divideMemory(memlimit.Limit{Bytes: bytes}).tree
	}
	size := func(bytes int64) string {
		return strings.Replace(fmt.Sprintf("%d MB", bytes/1e6), "1000 MB", "1 GB", 1)
	}

	for name, mebibytes := range map[string]int64{
		"512 MiB": 512, "1 GiB": 1024, "2 GiB": 2048, "4 GiB": 4096, "5 GiB": 5120,
	} {
		shared, own := trees(mebibytes << 20)
		clients := func(shared bool) string {
			return size(divideMemory(memlimit.Limit{Bytes: mebibytes << 20, Shared: shared}).clients)
		}
		row := fmt.Sprintf("\n| %s | %s | %s | %s | %s |\n", name, size(shared), size(own), clients(true), clients(false))
		assert.T(t, bytes.Contains(text, []byte(row)), path, "lacks", row)
	}

	assert.T(t, bytes.Contains(text, []byte("`4.5 * tree + 512 MiB`")))
	assert.T(t, bytes.Contains(text, []byte("`3 * tree + 512 MiB`")))
	for tree := int64(0); tree <= maxTree; tree += 10e6 {
		shared, _ := trees(tree*9/2 + 512<<20)
		_, own := trees(tree*3 + 512<<20)
		assert.T(t, shared >= tree && own >= tree, tree, shared, own)
	}

	shared, own := trees(32 << 30)
	assert.Equal(t, []int64{maxTree, maxTree}, []int64{shared, own})
	assert.T(t, divideMemory(memlimit.Limit{}).tree == 0)
}

// doc/limits.md says how many connections and watches fit a node with 1 GiB, in whole thousands.
func TestClientsThatFit(t *testing.T) {
	text, err := os.ReadFile("../../doc/limits.md")
	assert.Equal(t, nil, err)
	memory, glob := divideMemory(memlimit.Limit{Bytes: 1 << 30, Shared: true}).clients, store.MustCompileGlob("/app/**").Size()
	for label, reserve := range map[string]func(*api.Limits, *api.Holder) error{
		"TCP connections":                     func(l *api.Limits, h *api.Holder) error { return l.ReserveClient(h, api.ConnBytes, api.Ordinary) },
		"Watches over TCP":                    func(l *api.Limits, h *api.Holder) error { return l.ReserveWatch(h, api.WatchBytes+glob) },
		"HTTP connections that watch or wait": func(l *api.Limits, h *api.Holder) error { return l.ReserveWatch(h, api.HTTPBytes+glob) },
	} {
		limits, holder, n := api.NewLimits(api.LimitsConfig{Memory: int(memory)}), new(api.Holder), 0
		limits.Ledger.Assign(holder, api.Owner{})
		for reserve(limits, holder) == nil {
			n++
		}
		row := regexp.MustCompile(fmt.Sprintf(`\n\| %s.* \| %d,000 \|\n`, label, n/1000))
		assert.T(t, row.Match(text), row)
	}
}

// On a large machine, clients get more than the default only with a flag that asks for a large node.
func TestMemoryForClients(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for args, isLarge := range map[string]bool{"": false, "-max-watches 1000000": true, "-max-bytes 10GB": true} {
		debug.SetMemoryLimit(math.MaxInt64)
		opt, err := buildOptions(strings.Fields(args))
		assert.Equal(t, nil, err)
		cfg := opt.peer
		opt.fitMemory(&cfg, []memlimit.Limit{{Bytes: 64 << 30}})
		assert.T(t, cfg.Limits.Memory >= api.DefaultMemory && isLarge == (cfg.Limits.Memory > api.DefaultMemory), args)
	}
}

func TestFitMemory(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	limits := []memlimit.Limit{
		{Bytes: 8 << 30, Source: "the machine's memory", Shared: true},
		{Bytes: 512 << 20, Source: "memory.max"},
	}

	for _, c := range []struct {
		args          string
		limits        []memlimit.Limit
		tree, history int64
		heap          int64
		says          string
	}{
		{"", limits, 122, 64 << 20, 448 << 20, `max_bytes="122 MB" available_memory="537 MB" memory_limited_by=memory.max for`},
		{"-max-bytes 2GB -histbytes 7MiB", limits, 2000, 7 << 20, 448 << 20, ""},
		{"-max-bytes 0", limits, 0, 64 << 20, 448 << 20, ""},
		{"", nil, 1000, 256 << 20, math.MaxInt64, `max_bytes="1.0 GB"`},
	} {
		debug.SetMemoryLimit(math.MaxInt64)
		opt, err := buildOptions(strings.Fields(c.args))
		assert.Equal(t, nil, err)
		cfg := opt.peer
		var log bytes.Buffer
		chosen, _ := opt.fitMemory(&cfg, c.limits)
		slog.New(slog.NewTextHandler(&log, nil)).Info("serves", chosen...)
		assert.Equal(t, []int64{c.tree, c.history, c.heap},
			[]int64{cfg.MaxBytes / 1e6, cfg.HistoryBytes, debug.SetMemoryLimit(-1)}, c.args)
		assert.T(t, strings.Contains(log.String(), c.says), log.String())
		assert.Equal(t, c.says == "", !strings.Contains(log.String(), "max_bytes"))
	}
}

// After an upgrade, a node shares its memory with its journal. Each of them has room for a tree
// that filled the memory before, so the system ends none of them.
func TestOldTreeFitsNextToJournal(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	const all = 1 << 30
	before := divideMemory(memlimit.Limit{Bytes: all}).tree
	for args, want := range map[string]int64{
		"":                 before,
		"-max-bytes 700MB": 700e6,
		"-max-bytes 0":     math.MaxInt64 - idleMemory,
	} {
		debug.SetMemoryLimit(math.MaxInt64)
		opt, err := buildOptions(strings.Fields("-recover /j " + args))
		assert.Equal(t, nil, err)
		cfg := opt.peer
		_, journal := opt.fitMemory(&cfg, opt.shareMemory([]memlimit.Limit{{Bytes: all}}))
		assert.Equal(t, want+idleMemory, journal, args)
		node := debug.SetMemoryLimit(-1)
		assert.T(t, node > before+cfg.HistoryBytes+idleMemory, node)
		assert.T(t, args != "" || node+journal <= all/8*7, node, journal)
	}
}

// The journal that a node starts has the same memory limit. A service of its own has another one.
func TestJournalSharesMemory(t *testing.T) {
	for args, want := range map[string]bool{"": false, "-recover /j": true, "-recover /j -journal-socket /s": false} {
		opt, err := parseSettings(strings.Fields(args), io.Discard)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, opt.shareMemory([]memlimit.Limit{{Bytes: 1 << 30}})[0].Shared, args)
	}
}
