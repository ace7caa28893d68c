package main

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// write returns an acknowledged write of a file.
func write(path, value string, at int64, call, returns time.Duration) op {
	return op{verb: set, path: path, rev: -1, value: value, at: at, call: call, returns: returns}
}

func read(path, value string, at int64, call, returns time.Duration) op {
	return op{verb: get, path: path, value: value, at: at, call: call, returns: returns}
}

func TestParseRollbacks(t *testing.T) {
	list, err := parseRollbacks("10 100\n120 1000\n")
	assert.Equal(t, nil, err)
	assert.Equal(t, []rollback{{10, 100}, {120, 1000}}, list)
	for rev, lost := range map[int64]bool{
		10:   false,
		11:   true,
		99:   true,
		100:  false,
		120:  false,
		500:  true,
		1000: false,
	} {
		assert.Equal(t, lost, isLost(list, rev), rev)
	}

	list, err = parseRollbacks("")
	assert.T(t, list == nil && err == nil)
	for _, text := range []string{"10", "x y", "100 10"} {
		_, err := parseRollbacks(text)
		assert.NotEqual(t, nil, err, text)
	}
}

// A history around a recovery that lost the revisions 11 to 99: it is linearizable without the lost
// writes and the operations that saw them, and not with them.
func TestRemoveLost(t *testing.T) {
	list := []rollback{{10, 100}}
	ops := []op{
		write("/a", "kept", 10, 1, 2),
		write("/a", "lost", 11, 3, 4),
		read("/a", "lost", 11, 5, 6),
		// because of the lost write
		{verb: cas, path: "/a", rev: 10, value: "refused", out: refused, call: 7, returns: 8},
		{verb: del, path: "/a", rev: -1, at: 12, call: 9, returns: 10},
		read("/a", "", 0, 11, 12), // it saw the lost DEL
		write("/b", "first", 100, 20, 21),
		read("/a", "kept", 10, 22, 23),
		// it compares with a lost revision
		{verb: cas, path: "/a", rev: 11, value: "refused too", out: refused, call: 24, returns: 25},
	}

	assert.Equal(t, 1, len(checkFiles(ops, undecided)))
	kept, lost := removeLost(ops, list)
	assert.Equal(t, 0, len(checkFiles(kept, undecided)))
	assert.Equal(t, []op{ops[1], ops[4]}, lost)
	assert.Equal(t, []op{ops[0], ops[6], ops[7]}, kept)
}

// Mistakes of a recovery that removeLost must not hide.
func TestRecoveryMistakes(t *testing.T) {
	list := []rollback{{10, 100}}
	for name, ops := range map[string][]op{
		"a write from before the rollback is gone": {
			write("/a", "kept", 10, 1, 2), write("/b", "", 100, 20, 21), read("/a", "", 0, 22, 23),
		},
		"a lost write is back": {
			write("/a", "kept", 10, 1, 2),
			write("/a", "lost", 11, 3, 4),
			write("/b", "", 100, 20, 21),
			read("/a", "lost", 101, 22, 23),
		},
		"an old value is back": {
			write("/a", "old", 5, 1, 2),
			write("/a", "kept", 10, 3, 4),
			write("/b", "", 100, 20, 21),
			read("/a", "old", 5, 22, 23),
		},
		"a durable DEL was undone": {
			write("/a", "old", 5, 1, 2),
			{verb: del, path: "/a", rev: -1, durable: true, at: 12, call: 3, returns: 4},
			write("/b", "", 100, 20, 21),
			read("/a", "old", 5, 22, 23),
		},
		"a comparison failed for no reason": {
			write("/a", "kept", 10, 1, 2),
			write("/b", "", 100, 20, 21),
			{verb: cas, path: "/a", rev: 10, value: "x", out: refused, call: 22, returns: 23},
		},
	} {
		kept, _ := removeLost(ops, list)
		assert.Equal(t, 1, len(checkFiles(kept, undecided)), name)
	}
}

func TestCheckLost(t *testing.T) {
	ordinary := write("/a", "x", 15, 1, 2)
	assert.Equal(t, 0, len(checkLost([]op{ordinary}, 14)))
	wrong := checkLost([]op{ordinary}, 15)
	assert.T(t, len(wrong) == 1 && strings.Contains(wrong[0], "knew at least revision 15"), wrong)
	durable := ordinary
	durable.durable = true
	wrong = checkLost([]op{durable}, 14)
	assert.T(t, len(wrong) == 1 && strings.Contains(wrong[0], "it was durable, and is lost"), wrong)
}

func TestCheckComparisons(t *testing.T) {
	list := []rollback{{10, 100}}
	for _, c := range []struct {
		rev, at int64
		out     outcome
		wrong   int
	}{{50, 101, done, 1}, {50, 0, refused, 0}, {50, 51, done, 0}, {10, 101, done, 0}, {100, 101, done, 0}} {
		o := op{verb: cas, path: "/a", rev: c.rev, at: c.at, out: c.out}
		assert.Equal(t, c.wrong, len(checkComparisons([]op{o}, list)), o)
	}
}

func TestKnownToMajorities(t *testing.T) {
	assert.Equal(t, int64(7), knownToMajorities([]int64{9, 0, 7}))
	assert.Equal(t, int64(3), knownToMajorities([]int64{9, 0, 7, 3, 2}))
}

func TestLastNeeded(t *testing.T) {
	const off = math.MaxInt64
	for _, c := range []struct {
		hosts []readiness
		want  time.Duration
	}{
		{[]readiness{{5, 6}, {9, 8}, {70, 71}}, 9},     // two of three are enough
		{[]readiness{{5, 60}, {9, 8}, {70, 71}}, 60},   // the first journal started late
		{[]readiness{{5, 0}, {9, 0}, {0, 0}}, 5},       // a survivor counts
		{[]readiness{{off, off}, {9, 8}, {4, 71}}, 71}, // a host never returned
	} {
		assert.Equal(t, c.want, lastNeeded(c.hosts), c.hosts)
	}
}
