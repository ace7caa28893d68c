package main

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// doc/limits.md has the tree that each amount of memory allows, and a rule that gives enough
// memory for every tree.
func TestDivide(t *testing.T) {
	const path = "../../doc/limits.md"
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	trees := func(bytes int64) (shared, own int64) {
		return divideMemory(memoryLimit{Bytes: bytes, Shared: true}).tree, divideMemory(memoryLimit{Bytes: bytes}).tree
	}
	size := func(bytes int64) string {
		return strings.Replace(fmt.Sprintf("%d MB", bytes/1e6), "1000 MB", "1 GB", 1)
	}

	for name, mebibytes := range map[string]int64{
		"512 MiB": 512, "1 GiB": 1024, "2 GiB": 2048, "4 GiB": 4096, "5 GiB": 5120,
	} {
		shared, own := trees(mebibytes << 20)
		row := fmt.Sprintf("\n| %s | %s | %s |\n", name, size(shared), size(own))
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
	assert.T(t, divideMemory(memoryLimit{}).tree == 0)
}

func TestFitMemory(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	limits := []memoryLimit{
		{Bytes: 8 << 30, Source: "the machine's memory", Shared: true},
		{Bytes: 512 << 20, Source: "memory.max"},
	}

	for _, c := range []struct {
		args          string
		limits        []memoryLimit
		tree, history int64
		heap          int64
		says          string
	}{
		{"", limits, 122, 64 << 20, 448 << 20, `max_bytes="122 MB" memory="537 MB" by=memory.max note="the data may grow to`},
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
	before := divideMemory(memoryLimit{Bytes: all}).tree
	for args, want := range map[string]int64{
		"":                 before,
		"-max-bytes 700MB": 700e6,
		"-max-bytes 0":     math.MaxInt64 - idleMemory,
	} {
		debug.SetMemoryLimit(math.MaxInt64)
		opt, err := buildOptions(strings.Fields("-recover /j " + args))
		assert.Equal(t, nil, err)
		cfg := opt.peer
		_, journal := opt.fitMemory(&cfg, opt.shareMemory([]memoryLimit{{Bytes: all}}))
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
		assert.Equal(t, want, opt.shareMemory([]memoryLimit{{Bytes: 1 << 30}})[0].Shared, args)
	}
}
