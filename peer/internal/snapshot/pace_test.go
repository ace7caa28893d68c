package snapshot

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestPace(t *testing.T) {
	begun := time.Unix(1000, 0)
	const chunk, due = pacedRate / 64, time.Second / 64
	urgent := false
	p := pace{begun: begun, next: begun, total: 1000, urgent: func() bool { return urgent }}
	add := func(after time.Duration, bytes int) time.Duration { return p.addFiles(begun.Add(after), 1, bytes) }
	assert.Equal(t, due-time.Millisecond, add(time.Millisecond, chunk))
	assert.Equal(t, due, add(due, chunk))
	assert.Equal(t, time.Duration(0), add(3*due+time.Millisecond, chunk), "it makes up for a delay")
	assert.Equal(t, time.Duration(0), add(time.Second, chunk))
	assert.Equal(t, 3*due-maxLate, add(time.Second, 2*chunk), "of a long delay, only for a part")

	urgent = true
	assert.Equal(t, time.Duration(0), add(time.Second, 100*chunk))
	urgent = false
	assert.Equal(t, due, add(time.Second, chunk), "later chunks do not pay for urgent ones")
	assert.Equal(t, time.Duration(0), add(pacedTime+1, 100*chunk))
}

// TestCopyOutpacesEntries checks that the files arrive before the entries that are learned
// meanwhile fill the memory that the receiver has for them.
func TestCopyOutpacesEntries(t *testing.T) {
	const quickest = 200 << 20 // bytes of files a second that the connection takes
	for _, test := range []struct {
		files, entries int64 // bytes; a second
		calm           bool  // whether there is time for a calm copy
	}{
		{10 * pacedRate, 0, true},
		{10 * pacedRate, 15 << 20, true},
		{10 * pacedRate, 30 << 20, false},
		{100 * pacedRate, 5 << 20, true},
		{100 * pacedRate, 15 << 20, false},
		{100 * pacedRate, 100 << 20, false},
	} {
		const chunk = 64 << 10
		begun := time.Unix(1000, 0)
		now := begun
		p := pace{begun: now, total: int(test.files / chunk), urgent: func() bool { return false }}
		for p.sent < p.total {
			now = now.Add(chunk * time.Second / quickest)
			now = now.Add(p.addFiles(now, 1, chunk))
			p.entries = int64(now.Sub(begun).Seconds() * float64(test.entries))
			assert.T(t, p.entries < maxDeltaBytes(p.files)/4*3, test, p)
		}
		calm := time.Duration(test.files) * time.Second / pacedRate
		assert.Equal(t, test.calm, now.Sub(begun) > calm*95/100, test, now.Sub(begun))
	}
}

// A copy takes its time, unless it is urgent.
func TestPacedCopy(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i := range 100 {
		set(t, st, fmt.Sprint("/f", i), string(make([]byte, pacedRate/100)))
	}

	sizes := func(st *store.Store) string { return fmt.Sprint(st.View().Totals()) }
	copyTime := func(urgent func() bool) (took time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			here, there := net.Pipe()
			configs := []consensus.Membership{{From: 1, Members: []string{"a"}}}
			learned := func(after int64) (*proto.Learned, error) {
				return &proto.Learned{Applied: after, Configs: encodeConfigs(configs)}, nil
			}
			begun := time.Now()
			var sending sync.WaitGroup
			defer sending.Wait()

			sending.Go(func() {
				sender := proto.NewConn(there, proto.ConnConfig{})
				defer sender.Close()
				_ = Send(sender, Moment{View: st.View(), Configs: configs, Urgent: urgent}, learned,
					NewCopies(func() int64 { return 1 }))
			})

			in := fetch{conn: proto.NewConn(here, proto.ConnConfig{}), stall: time.NewTimer(time.Hour)}
			defer in.conn.Close()
			got, err := in.receive(0, true, func(tree *Tree) (*store.Store, error) {
				return store.Restore(store.Config{}, tree.Applied, tree.Rev, tree.Files())
			})
			assert.Equal(t, nil, err)
			assert.Equal(t, sizes(st), sizes(got))
			took = time.Since(begun)
		})
		return took.Round(100 * time.Millisecond)
	}

	calm, urgent := func() bool { return false }, func() bool { return true }
	assert.Equal(t, time.Second, copyTime(calm))
	assert.Equal(t, time.Duration(0), copyTime(urgent))
}
