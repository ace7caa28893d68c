package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// seen returns a correct run, as writers and two watchers saw it.
func seen() (ops []op, records []record) {
	del := change{rev: 9, path: "/f", del: true}
	all := []change{
		{rev: 5, path: "/f", value: "a"},
		{rev: 7, path: "/f", value: "b"},
		del,
		{rev: 12, path: "/f", value: "c"},
	}
	ops = []op{
		sets(1, 2, "a", 5), compares(3, 4, 5, "b", 7), deletes(5, 6), became(sets(7, 0, "c", 0), unknown),
		became(compares(8, 9, 1, "x", 0), refused), became(sets(8, 0, "y", 0), unknown), gets(10, 11, "c", 12),
	}
	return ops, []record{{name: "one", changes: all}, {name: "two", changes: slices.Clone(all)}}
}

// judge counts the errors that are found in a run: acknowledged writes that are lost, and others.
func judge(ops []op, records []record) (lost, wrong int) {
	all, differ := checkRecords(records)
	for _, text := range checkWrites(ops, records, all) {
		if strings.HasPrefix(text, "lost") {
			lost++
		} else {
			wrong++
		}
	}
	return lost, wrong + len(differ)
}

func TestSoundRun(t *testing.T) {
	t.Parallel()
	lost, wrong := judge(seen())
	assert.Equal(t, 0, lost)
	assert.Equal(t, 0, wrong)
}

// Every error that is planted in a correct run is found.
func TestPlanted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lost  bool
		plant func(ops []op, records []record)
	}{
		"missing at one": {false, func(_ []op, r []record) { r[1].changes = slices.Delete(r[1].changes, 1, 2) }},
		"missing del":    {false, func(_ []op, r []record) { r[0].changes = slices.Delete(r[0].changes, 2, 3) }},
		"missing last":   {false, func(_ []op, r []record) { r[0].changes = r[0].changes[:3] }},
		"doubled": {
			false,
			func(_ []op, r []record) { r[0].changes = slices.Insert(r[0].changes, 1, r[0].changes[1]) },
		},
		"doubled later": {false, func(_ []op, r []record) { r[0].changes = append(r[0].changes, r[0].changes[0]) }},
		"out of order": {
			false,
			func(_ []op, r []record) { r[0].changes[0], r[0].changes[1] = r[0].changes[1], r[0].changes[0] },
		},
		"other value":    {false, func(_ []op, r []record) { r[1].changes[3].value = "z" }},
		"other revision": {false, func(_ []op, r []record) { r[1].changes[3].rev = 11 }},
		"lost everywhere": {
			true,
			func(_ []op, r []record) { both(r, func(cs []change) []change { return slices.Delete(cs, 1, 2) }) },
		},
		"moved everywhere": {
			true,
			func(_ []op, r []record) { both(r, func(cs []change) []change { cs[1].rev = 8; return cs }) },
		},
		"refused, happened": {false, func(ops []op, _ []record) { ops[3].out = refused }},
		"twice": {false, func(_ []op, r []record) {
			both(r, func(cs []change) []change { return append(cs, change{rev: 20, path: "/f", value: "c"}) })
		}},
	} {
		ops, records := seen()
		c.plant(ops, records)
		lost, wrong := judge(ops, records)
		assert.Equal(t, c.lost, lost > 0, name)
		assert.T(t, lost+wrong > 0, name)
	}
}

// A watcher may miss the changes in a gap that was reported to it, but no others.
func TestToldGap(t *testing.T) {
	t.Parallel()
	ops, records := seen()
	all := records[0].changes
	first, second := record{upTo: 6, changes: all[:1]}, record{from: 9, changes: all[2:]}
	lost, wrong := judge(ops, []record{records[0], first, second})
	assert.Equal(t, 0, lost+wrong)
	for _, rec := range []record{{upTo: 7, changes: all[:1]}, {from: 7, changes: all[2:]}} {
		_, wrong = judge(ops, []record{records[0], rec})
		assert.Equal(t, 1, wrong)
	}
}

func both(records []record, plant func([]change) []change) {
	for i := range records {
		records[i].changes = plant(records[i].changes)
	}
}
