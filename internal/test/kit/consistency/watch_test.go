package consistency

import (
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// seen returns a correct run, as writers and two watchers saw it.
func seen() (ops []Op, records []Record) {
	del := Change{Rev: 9, Path: "/f", Del: true}
	all := []Change{
		{Rev: 5, Path: "/f", Value: "a"},
		{Rev: 7, Path: "/f", Value: "b"},
		del,
		{Rev: 12, Path: "/f", Value: "c"},
	}
	ops = []Op{
		sets(1, 2, "a", 5), compares(3, 4, 5, "b", 7), deletes(5, 6), became(sets(7, 0, "c", 0), Unknown),
		became(compares(8, 9, 1, "x", 0), Refused), became(sets(8, 0, "y", 0), Unknown), gets(10, 11, "c", 12),
	}
	return ops, []Record{{Name: "one", Changes: all}, {Name: "two", Changes: slices.Clone(all)}}
}

// judge counts the errors that are found in a run: acknowledged writes that are lost, and others.
func judge(ops []Op, records []Record) (lost, wrong int) {
	all, differ := CheckRecords(records)
	for _, text := range CheckWrites(ops, records, all) {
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
		plant func(ops []Op, records []Record)
	}{
		"missing at one": {false, func(_ []Op, r []Record) { r[1].Changes = slices.Delete(r[1].Changes, 1, 2) }},
		"missing del":    {false, func(_ []Op, r []Record) { r[0].Changes = slices.Delete(r[0].Changes, 2, 3) }},
		"missing last":   {false, func(_ []Op, r []Record) { r[0].Changes = r[0].Changes[:3] }},
		"doubled": {
			false,
			func(_ []Op, r []Record) { r[0].Changes = slices.Insert(r[0].Changes, 1, r[0].Changes[1]) },
		},
		"doubled later": {false, func(_ []Op, r []Record) { r[0].Changes = append(r[0].Changes, r[0].Changes[0]) }},
		"out of order": {
			false,
			func(_ []Op, r []Record) { r[0].Changes[0], r[0].Changes[1] = r[0].Changes[1], r[0].Changes[0] },
		},
		"other value":    {false, func(_ []Op, r []Record) { r[1].Changes[3].Value = "z" }},
		"other revision": {false, func(_ []Op, r []Record) { r[1].Changes[3].Rev = 11 }},
		"lost everywhere": {
			true,
			func(_ []Op, r []Record) { both(r, func(cs []Change) []Change { return slices.Delete(cs, 1, 2) }) },
		},
		"moved everywhere": {
			true,
			func(_ []Op, r []Record) { both(r, func(cs []Change) []Change { cs[1].Rev = 8; return cs }) },
		},
		"refused, happened": {false, func(ops []Op, _ []Record) { ops[3].Out = Refused }},
		"twice": {false, func(_ []Op, r []Record) {
			both(r, func(cs []Change) []Change { return append(cs, Change{Rev: 20, Path: "/f", Value: "c"}) })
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
	all := records[0].Changes
	first, second := Record{UpTo: 6, Changes: all[:1]}, Record{From: 9, Changes: all[2:]}
	lost, wrong := judge(ops, []Record{records[0], first, second})
	assert.Equal(t, 0, lost+wrong)
	for _, rec := range []Record{{UpTo: 7, Changes: all[:1]}, {From: 7, Changes: all[2:]}} {
		_, wrong = judge(ops, []Record{records[0], rec})
		assert.Equal(t, 1, wrong)
	}
}

func both(records []Record, plant func([]Change) []Change) {
	for i := range records {
		records[i].Changes = plant(records[i].Changes)
	}
}
