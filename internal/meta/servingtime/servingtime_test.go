package servingtime

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestAge(t *testing.T) {
	list := Checkpoints{}.Add(10, time.Hour).Add(20, time.Minute).Add(30, time.Second)
	for rev, want := range map[int64]time.Duration{1: 66, 10: 66, 11: 6, 20: 6, 21: 5, 30: 5, 31: 0} {
		assert.Equal(t, want*time.Second, list.Age(rev, 5*time.Second), rev)
	}
}

// A file that members cannot have written gives no file an age.
func TestRead(t *testing.T) {
	want := Checkpoints{{10, 0}, {20, 1500 * time.Millisecond}}
	for text, want := range map[string]Checkpoints{
		string(want.Text()): want, "": nil, "x": nil, "10 0\n9 5\n": nil, "10 5\n20 4\n": nil, "10 -1\n": nil,
		"10 0\n100 5\n": nil, "10 0\n20 9223372036854775807\n": nil,
	} {
		st, err := store.NewAt(store.Config{}, 99)
		assert.Equal(t, nil, err)
		m, err := store.EncodeSet(ctl.Served, []byte(text), store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: 100, Mutation: m}}, 100, nil))
		got, rev := Read(st.View())
		assert.Equal(t, want, got, text)
		assert.Equal(t, int64(100), rev)
	}
}

// A file is written before each checkpoint, with one of three lifetimes. Thinning makes no file
// older, takes at most a part of the lifetime from its age, and keeps the list short.
func TestThin(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	lifetimes := make(map[int64]time.Duration) // by revision; a second for each
	var list Checkpoints
	for now := int64(1); now < 4000; now++ {
		lifetimes[now] = []time.Duration{time.Minute, 10 * time.Minute, time.Hour}[r.IntN(3)]
		list = list.Add(now, time.Second)
		shortest := make([]time.Duration, len(list))
		for rev, lifetime := range lifetimes {
			age, known := time.Duration(now-rev)*time.Second, list.Age(rev, 0)
			if known > age || known < age-lifetime/Precision {
				t.Fatalf("a file of %v is %v old, and the checkpoints say %v", lifetime, age, known)
			}
			if i := list.Index(rev); known >= lifetime {
				delete(lifetimes, rev)
			} else if shortest[i] == 0 || lifetime < shortest[i] {
				shortest[i] = lifetime
			}
		}
		list = list.Thin(shortest)
		assert.T(t, len(list) <= 4*Precision, now, len(list))
	}
}

// The list is bounded even if no file ends when it should.
func TestThinHasLimit(t *testing.T) {
	var list Checkpoints
	var shortest []time.Duration
	for rev := range int64(2 * maxCheckpoints) {
		list, shortest = list.Add(rev, time.Hour), append(shortest, time.Second)
	}
	assert.Equal(t, list[maxCheckpoints:], list.Thin(shortest))
}
