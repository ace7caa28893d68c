package leases

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// cluster is a tree, and the lease that was in force at each revision.
type cluster struct {
	t      *testing.T
	st     *store.Store
	leases []time.Duration // by revision
}

func newCluster(t *testing.T) *cluster {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return &cluster{t, st, []time.Duration{leaseIn(st.View())}}
}

func (c *cluster) apply(steps ...store.Step) {
	m, err := store.EncodeTxn(steps)
	assert.Equal(c.t, nil, err)
	seqn := c.st.View().Applied() + 1
	assert.Equal(c.t, []error{nil}, c.st.Apply([]store.Entry{{Seqn: seqn, Mutation: m}}, seqn, nil))
	c.leases = append(c.leases, leaseIn(c.st.View()))
}

// change sets the lease, or deletes it for "", and notes that in the history unless isUnnoted is true.
func (c *cluster) change(lease string, isUnnoted bool) {
	step := store.Step{Kind: store.Set, Path: ctl.Lease, Value: []byte(lease), Rev: store.Clobber}
	if lease == "" {
		step = store.Step{Kind: store.Del, Path: ctl.Lease, Rev: store.Clobber}
	}
	steps := []store.Step{step}
	if !isUnnoted {
		steps = append(steps, NoteChange(c.st.View(), steps)...)
	}
	c.apply(steps...)
}

// since returns the longest lease that was in force since a revision.
func (c *cluster) since(rev int64) (longest time.Duration) {
	for _, lease := range c.leases[rev:] {
		longest = max(longest, lease)
	}
	return longest
}

func (c *cluster) file() string {
	text, _ := c.st.View().Get(ctl.LeaseHistory)
	return string(text)
}

func TestHistory(t *testing.T) {
	c := newCluster(t)
	c.change("20s", false) // 1
	assert.Equal(t, "20s", c.file())
	c.change("20000ms\n", false) // 2
	assert.Equal(t, "20s", c.file())
	c.change("10s", false) // 3
	assert.Equal(t, "20s\n10s", c.file())
	c.change("", false) // 4
	assert.Equal(t, "20s 3\n10s\n6s", c.file())
	assert.Equal(t, 20*time.Second, Read(c.st.View()).Longest())
	assert.Equal(t, 0, len(Tidy(c.st.View(), 2)))
	c.apply(Tidy(c.st.View(), 3)...) // 5
	assert.Equal(t, "10s 4\n6s", c.file())
	c.apply(Tidy(c.st.View(), math.MaxInt64)...)
	assert.Equal(t, "6s", c.file())
	assert.T(t, Read(c.st.View()).IsTidy())
	c.change("1h", false)
	assert.Equal(t, "1h0m0s", c.file())
}

// Without the file, as after a restore, the default may have been in force until now.
func TestNoHistory(t *testing.T) {
	c := newCluster(t)
	assert.T(t, Read(c.st.View()).IsTidy())
	c.change("2s", true)
	assert.Equal(t, 6*time.Second, Read(c.st.View()).At(1))
	c.apply(Tidy(c.st.View(), 1)...)
	assert.Equal(t, "6s\n2s", c.file())
	assert.Equal(t, 6*time.Second, Read(c.st.View()).At(1))
	assert.Equal(t, 2*time.Second, Read(c.st.View()).At(2))
}

// Whatever the changes, a session lives for the longest lease since its last renewal. It lives
// longer only after many changes, or after a change that the history lacks.
//
// Promise: longest-lease-counts
func TestHistoryRandom(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	values := []string{"", "1s", "2s", "5s", "7s", "10s", "1m", "1h", "not a lease"}
	for round := range 300 {
		c, isUnnoted := newCluster(t), round%3 == 0
		for range 40 {
			oldest := int64(r.IntN(len(c.leases)))
			switch {
			case r.IntN(3) == 0:
				c.apply(store.Step{Kind: store.Set, Path: "/a", Rev: store.Clobber})
			case r.IntN(3) > 0:
				c.change(values[r.IntN(len(values))], isUnnoted && r.IntN(4) == 0)
				if h := Read(c.st.View()); h.noted != h.present { // a member notes it before the next change
					c.apply(Tidy(c.st.View(), 0)...)
				}
			default:
				if steps := Tidy(c.st.View(), oldest); steps != nil {
					c.apply(steps...)
				}
				for i := range oldest { // no session is as old
					c.leases[i] = 0
				}
			}

			h := Read(c.st.View())
			for rev := range c.leases {
				if got, want := h.At(int64(rev)), c.since(int64(rev)); got < want ||
					got > want && !isUnnoted && c.leases[rev] > 0 {
					t.Fatalf("round %d: a session of revision %d has %v, expected %v: %q",
						round, rev, got, want, c.file())
				}
			}
		}
	}
}

// However often the lease becomes shorter, the file stays small, and no session loses time.
func TestManyChanges(t *testing.T) {
	c := newCluster(t)
	for i := range 100 {
		c.change((time.Hour - time.Duration(i)*time.Second).String(), false)
		h := Read(c.st.View())
		assert.T(t, len(h.past) <= maxPast, len(h.past))
		for rev := range c.leases {
			assert.T(t, h.At(int64(rev)) >= c.since(int64(rev)), i, rev)
		}
	}
}

// An outage leaves the tree as it was at any revision since the latest one that is on disk. There,
// a session has the longest lease that its client can have read since the renewal that the tree
// has, whatever changes began and were given up.
//
// Promise: longer-lease-is-durable
func TestHistoryThroughOutages(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	values := []string{"", "1s", "2s", "5s", "7s", "10s", "1m", "1h"}
	longer := 0
	for range 300 {
		c, onDisk := newCluster(t), int64(0)
		change := []store.Step{{Kind: store.Set, Path: ctl.Lease, Rev: store.Clobber}}
		for range 40 {
			v := c.st.View()
			switch first, noted := Announce(v, change); {
			case r.IntN(4) == 0: // the change fails
				change[0].Value = []byte(values[r.IntN(len(values))])
			case r.IntN(4) == 0:
				onDisk += r.Int64N(v.Applied() - onDisk + 1)
			case r.IntN(8) == 0:
				if steps := Tidy(v, 0); steps != nil {
					c.apply(steps...)
				}
			case first != nil:
				c.apply(first...)
			case noted <= onDisk:
				if string(change[0].Value) != "" && noted > 0 {
					longer++
				}
				c.apply(append(change, NoteChange(v, change)...)...)
			}

			for left := max(1, onDisk); left <= c.st.View().Applied(); left++ {
				old, err := c.st.At(left)
				assert.Equal(t, nil, err)
				h := Read(old)
				for rev := range left + 1 {
					if got, want := h.At(rev), c.since(rev); got < want {
						t.Fatalf("after an outage to revision %d, a session of %d has %v, expected %v",
							left, rev, got, want)
					}
				}
			}
		}
	}
	assert.T(t, longer > 100, longer)
}
