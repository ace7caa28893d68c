package keyspace

import (
	"bytes"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestFeedKeepsEachLargeValueOnce(t *testing.T) {
	testenv.SkipIfShort(t)
	ws, _ := newTestStream()
	f := ws.feed
	f.keys = &Store{Dir: "/etcd"}
	value := func(letter string) []byte { return bytes.Repeat([]byte(letter), sharedFrom) }
	f.add(t.Context(), []client.Event{
		{Path: "/etcd/k", Rev: 2, Value: value("a")},
		{Path: "/etcd/k", Rev: 3, Value: value("b"), Previous: &client.File{Path: "/etcd/k", Rev: 2, Value: value("a")}},
		{Path: "/etcd/k", Rev: 5, Value: value("d"), Previous: &client.File{Path: "/etcd/k", Rev: 4, Value: value("c")}},
	})
	assert.T(t, &f.changes[0].event.Kv.Value[0] == &f.changes[1].before.Value[0])
	assert.Equal(t, value("c"), f.changes[2].before.Value)

	f.memory.most = 0
	f.dropOldest()
	assert.Equal(t, 0, len(f.large))
}
