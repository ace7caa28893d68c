package writer

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/journal"
)

// The changes of one revision become one record, also when they come in pieces.
func TestGroup(t *testing.T) {
	var g grouper
	now := time.Unix(7, 0)
	recs := g.groupEvents([]client.Event{
		{Path: "/a", Rev: 5, Value: []byte("1")},
		{Path: "/b", Rev: 9, More: true},
	}, now)

	assert.Equal(t, 1, len(recs))
	assert.Equal(t, int64(5), recs[0].Rev)
	assert.Equal(t, now.UnixNano(), recs[0].Time)
	assert.Equal(t, 2+1+changeBytes, sizeOf(recs[0]))
	assert.Equal(t, 0, len(g.groupEvents([]client.Event{{Path: "/c", Rev: 9, Del: true, More: true}}, now)))
	recs = g.groupEvents([]client.Event{{Path: "/d", Rev: 9}, {Path: "/e", Rev: 10}}, now)
	assert.Equal(t, 2, len(recs))
	assert.Equal(t, 3, len(recs[0].Changes))
	assert.T(t, recs[0].Changes[1].Del)
	assert.Equal(t, int64(10), recs[1].Rev)
}

// records are some of so many bytes, each, in memory.
func records(n, bytes int) (recs []*journal.Record) {
	for range n {
		c := &journal.Change{Path: "/a", Value: make([]byte, bytes-changeBytes-2)}
		recs = append(recs, &journal.Record{Changes: []*journal.Change{c}})
	}
	return recs
}

// A queue is bounded: it accepts changes again when there is room. It returns them in portions, and
// at its end the reason.
func TestQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newChangeQueue()
		ctx, cancel := context.WithCancel(t.Context())
		const mb = 1 << 20
		assert.Equal(t, nil, q.put(ctx, records(maxQueue/mb, mb)))
		waiting := make(chan error, 1)
		go func() { waiting <- q.put(ctx, records(4, mb)) }()
		synctest.Wait()
		assert.Equal(t, 0, len(waiting))
		var recs []*journal.Record
		take := func(want int, wantMore bool) {
			t.Helper()
			<-q.some
			var more bool
			var err error
			recs, more, err = q.take(recs)
			assert.T(t, err == nil && len(recs) == want && more == wantMore, len(recs), more, err)
		}
		take(maxTake/mb, true)
		assert.Equal(t, nil, <-waiting)
		for range maxQueue/maxTake - 1 {
			take(maxTake/mb, true)
		}
		take(4, false)
		assert.Equal(t, 0, q.bytes)

		assert.Equal(t, nil, q.put(ctx, records(1, maxQueue))) // one that is too large by itself
		go func() { waiting <- q.put(ctx, records(1, mb)) }()
		synctest.Wait()
		cancel()
		assert.T(t, errors.Is(<-waiting, context.Canceled))
		q.end(io.EOF)
		take(1, false)
		<-q.some
		_, _, err := q.take(recs)
		assert.Equal(t, io.EOF, err)
	})
}
