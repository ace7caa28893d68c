package consistency

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// write returns an acknowledged write of a file.
func write(path, value string, at int64, call, returns time.Duration) Op {
	return Op{Verb: Set, Path: path, Rev: -1, Value: value, At: at, Call: call, Returns: returns}
}

func read(path, value string, at int64, call, returns time.Duration) Op {
	return Op{Verb: Get, Path: path, Value: value, At: at, Call: call, Returns: returns}
}

func TestParseRollbacks(t *testing.T) {
	list, err := ParseRollbacks("10 100\n120 1000\n")
	assert.Equal(t, nil, err)
	assert.Equal(t, []Rollback{{10, 100}, {120, 1000}}, list)
	for rev, lost := range map[int64]bool{
		10:   false,
		11:   true,
		99:   true,
		100:  false,
		120:  false,
		500:  true,
		1000: false,
	} {
		assert.Equal(t, lost, IsLost(list, rev), rev)
	}

	list, err = ParseRollbacks("")
	assert.T(t, list == nil && err == nil)
	for _, text := range []string{"10", "x y", "100 10"} {
		_, err := ParseRollbacks(text)
		assert.NotEqual(t, nil, err, text)
	}
}

// A history around a recovery that lost the revisions 11 to 99: it is linearizable without the lost
// writes and the operations that saw them, and not with them.
func TestRemoveLost(t *testing.T) {
	list := []Rollback{{10, 100}}
	ops := []Op{
		write("/a", "kept", 10, 1, 2),
		write("/a", "lost", 11, 3, 4),
		read("/a", "lost", 11, 5, 6),
		// because of the lost write
		{Verb: Cas, Path: "/a", Rev: 10, Value: "refused", Out: Refused, Call: 7, Returns: 8},
		{Verb: Del, Path: "/a", Rev: -1, At: 12, Call: 9, Returns: 10},
		read("/a", "", 0, 11, 12), // it saw the lost DEL
		write("/b", "first", 100, 20, 21),
		read("/a", "kept", 10, 22, 23),
		// it compares with a lost revision
		{Verb: Cas, Path: "/a", Rev: 11, Value: "refused too", Out: Refused, Call: 24, Returns: 25},
	}

	assert.Equal(t, 1, len(CheckFiles(ops, Undecided)))
	kept, lost := RemoveLost(ops, list)
	assert.Equal(t, 0, len(CheckFiles(kept, Undecided)))
	assert.Equal(t, []Op{ops[1], ops[4]}, lost)
	assert.Equal(t, []Op{ops[0], ops[6], ops[7]}, kept)
}

// Mistakes of a recovery that removeLost must not hide.
func TestRecoveryMistakes(t *testing.T) {
	list := []Rollback{{10, 100}}
	for name, ops := range map[string][]Op{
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
			{Verb: Del, Path: "/a", Rev: -1, Durable: true, At: 12, Call: 3, Returns: 4},
			write("/b", "", 100, 20, 21),
			read("/a", "old", 5, 22, 23),
		},
		"a comparison failed for no reason": {
			write("/a", "kept", 10, 1, 2),
			write("/b", "", 100, 20, 21),
			{Verb: Cas, Path: "/a", Rev: 10, Value: "x", Out: Refused, Call: 22, Returns: 23},
		},
	} {
		kept, _ := RemoveLost(ops, list)
		assert.Equal(t, 1, len(CheckFiles(kept, Undecided)), name)
	}
}

func TestCheckLost(t *testing.T) {
	ordinary := write("/a", "x", 15, 1, 2)
	assert.Equal(t, 0, len(CheckLost([]Op{ordinary}, 14)))
	wrong := CheckLost([]Op{ordinary}, 15)
	assert.T(t, len(wrong) == 1 && strings.Contains(wrong[0], "knew at least revision 15"), wrong)
	durable := ordinary
	durable.Durable = true
	wrong = CheckLost([]Op{durable}, 14)
	assert.T(t, len(wrong) == 1 && strings.Contains(wrong[0], "it was durable, and is lost"), wrong)
}

func TestCheckComparisons(t *testing.T) {
	list := []Rollback{{10, 100}}
	for _, c := range []struct {
		rev, at int64
		out     Outcome
		wrong   int
	}{{50, 101, Done, 1}, {50, 0, Refused, 0}, {50, 51, Done, 0}, {10, 101, Done, 0}, {100, 101, Done, 0}} {
		o := Op{Verb: Cas, Path: "/a", Rev: c.rev, At: c.at, Out: c.out}
		assert.Equal(t, c.wrong, len(CheckComparisons([]Op{o}, list)), o)
	}
}
