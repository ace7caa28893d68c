package consistency

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/bmizerany/assert"
)

// These helpers make operations from the times of their call and their return.

func gets(call, returns time.Duration, value string, at int64) Op {
	return Op{Verb: Get, Path: "/f", Call: call, Returns: returns, Value: value, At: at}
}

func sets(call, returns time.Duration, value string, at int64) Op {
	return Op{Verb: Set, Path: "/f", Rev: -1, Call: call, Returns: returns, Value: value, At: at}
}

func compares(call, returns time.Duration, rev int64, value string, at int64) Op {
	return Op{Verb: Cas, Path: "/f", Rev: rev, Call: call, Returns: returns, Value: value, At: at}
}

func deletes(call, returns time.Duration) Op {
	return Op{Verb: Del, Path: "/f", Rev: -1, Call: call, Returns: returns}
}

func became(o Op, out Outcome) Op {
	o.Out, o.At = out, 0
	if out == Unknown {
		o.Returns = Never
	}
	return o
}

func TestLinearizable(t *testing.T) {
	t.Parallel()
	maybe := became(sets(10, 0, "b", 0), Unknown)
	for name, c := range map[string]struct {
		ok  bool
		ops []Op
	}{
		"in order": {
			true,
			[]Op{gets(1, 2, "", 0), sets(3, 4, "a", 5), gets(5, 6, "a", 5), deletes(7, 8), gets(9, 10, "", 0)},
		},
		"at once":       {true, []Op{sets(1, 10, "a", 5), gets(2, 3, "a", 5), gets(1, 9, "", 0)}},
		"lost write":    {false, []Op{sets(1, 2, "a", 5), gets(3, 4, "", 0)}},
		"stale read":    {false, []Op{sets(1, 2, "a", 5), sets(3, 4, "b", 6), gets(5, 6, "a", 5)}},
		"back in time":  {false, []Op{sets(1, 2, "a", 5), sets(3, 20, "b", 6), gets(5, 6, "b", 6), gets(7, 8, "a", 5)}},
		"wrong value":   {false, []Op{sets(1, 2, "a", 5), gets(3, 4, "x", 5)}},
		"wrong rev":     {false, []Op{sets(1, 2, "a", 5), gets(3, 4, "a", 6)}},
		"undone del":    {false, []Op{sets(1, 2, "a", 5), deletes(3, 4), gets(5, 6, "a", 5)}},
		"rev goes down": {false, []Op{sets(1, 2, "a", 5), sets(3, 4, "b", 4)}},

		"cas":                {true, []Op{sets(1, 2, "a", 5), compares(3, 4, 5, "b", 6), gets(5, 6, "b", 6)}},
		"cas of older":       {false, []Op{sets(1, 2, "a", 5), compares(3, 4, 4, "b", 6)}},
		"cas of deleted":     {false, []Op{sets(1, 2, "a", 5), deletes(3, 4), compares(5, 6, 5, "b", 7)}},
		"refused, deleted":   {true, []Op{sets(1, 2, "a", 5), deletes(3, 4), became(compares(5, 6, 5, "b", 0), Refused)}},
		"cas of none":        {true, []Op{compares(1, 2, 0, "a", 5)}},
		"both cas":           {false, []Op{compares(1, 9, 0, "a", 5), compares(1, 9, 0, "b", 6)}},
		"refused rightly":    {true, []Op{sets(1, 2, "a", 5), became(compares(3, 4, 4, "b", 0), Refused)}},
		"refused wrongly":    {false, []Op{sets(1, 2, "a", 5), became(compares(3, 4, 5, "b", 0), Refused)}},
		"refused, not there": {false, []Op{became(compares(3, 4, 0, "b", 0), Refused)}},

		"maybe seen":        {true, []Op{sets(1, 2, "a", 5), maybe, gets(30, 31, "b", 9), gets(40, 41, "b", 9)}},
		"maybe not seen":    {true, []Op{sets(1, 2, "a", 5), maybe, gets(30, 31, "a", 5)}},
		"maybe seen late":   {true, []Op{sets(1, 2, "a", 5), maybe, gets(30, 31, "a", 5), gets(40, 41, "b", 9)}},
		"maybe seen before": {false, []Op{gets(1, 2, "b", 9), maybe}},
		"maybe two revs":    {false, []Op{maybe, gets(30, 31, "b", 9), gets(40, 41, "b", 10)}},
		"maybe gone again":  {false, []Op{sets(1, 2, "a", 5), maybe, gets(30, 31, "b", 9), gets(40, 41, "a", 5)}},
		"maybe too low":     {false, []Op{sets(1, 2, "a", 5), maybe, gets(30, 31, "b", 4)}},
		"maybe refuses":     {true, []Op{sets(1, 2, "a", 5), maybe, became(compares(30, 31, 5, "c", 0), Refused)}},
		"nothing refuses":   {false, []Op{sets(1, 2, "a", 5), became(compares(30, 31, 5, "c", 0), Refused)}},
		"maybe deleted":     {true, []Op{sets(1, 2, "a", 5), became(deletes(3, 4), Unknown), gets(30, 31, "", 0)}},
		"maybe del, no more": {
			false,
			[]Op{sets(1, 2, "a", 5), became(deletes(3, 4), Unknown), gets(30, 31, "", 0), gets(32, 33, "a", 5)},
		},
		"maybe cas": {
			true,
			[]Op{sets(1, 2, "a", 5), became(compares(3, 4, 5, "b", 0), Unknown), gets(30, 31, "b", 7)},
		},
		"maybe cas, too old": {
			false,
			[]Op{sets(1, 2, "a", 5), became(compares(3, 4, 4, "b", 0), Unknown), gets(30, 31, "b", 7)},
		},
	} {
		bad := CheckFiles(c.ops, time.Minute)
		assert.Equal(t, c.ok, len(bad) == 0, name)
		assert.T(t, c.ok || bad[0].Result == porcupine.Illegal, name)
	}
}

// Only the file with the wrong history is reported.
func TestWrongFileIsFound(t *testing.T) {
	t.Parallel()
	var ops []Op
	for i, path := range []string{"/a", "/b", "/c"} {
		w, r := sets(1, 2, "v", 5), gets(3, 4, "v", 5)
		if i == 1 {
			r.Value, r.At = "", 0
		}
		w.Path, r.Path = path, path
		ops = append(ops, w, r)
	}
	bad := CheckFiles(ops, time.Minute)
	assert.Equal(t, 1, len(bad))
	assert.Equal(t, "/b", bad[0].Path)
}

// A file is retired before its history grows long.
func TestKeyring(t *testing.T) {
	t.Parallel()
	k := new(Keyring)
	count := make(map[string]int)
	for range 5 * maxOps {
		count[k.nextFile(3)]++
	}
	assert.Equal(t, 5, len(count))
	first := k.nextFile(0)
	for range maxUnknown {
		assert.Equal(t, first, k.nextFile(0))
		k.countUnknown(0)
	}
	assert.NotEqual(t, first, k.nextFile(0))
}
