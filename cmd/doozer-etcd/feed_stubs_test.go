package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
)

func TestFeedKeepsValuesUntilTheyAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ws, sent := newTestStream()
		f := ws.feed
		f.keys = &keyStore{dir: "/etcd"}
		w := &watch{watchStream: ws, q: new(pb.WatchCreateRequest), live: true}
		f.index.add(w)

		const revisions = 20
		value := make([]byte, 900_000)
		for rev := int64(2); rev < 2+revisions; rev++ {
			f.add(t.Context(), []client.Event{
				{Path: "/etcd/a", Rev: rev, Value: value}, {Path: "/etcd/b", Rev: rev, Value: value},
			})
		}
		for i := range revisions {
			time.Sleep(time.Minute)
			assert.Equal(t, nil, ws.sendNext(w))
			assert.Equal(t, len(value), len(sent.all[i].Events[1].Kv.Value))
		}

		time.Sleep(time.Minute)
		f.mu.Lock()
		defer f.mu.Unlock()
		assert.T(t, f.bytes <= maxFeedBytes/recentPart, f.bytes)
		assert.Equal(t, 2*revisions, len(f.changes))
		assert.Equal(t, 0, f.stubs%2, "a revision was split")

		f.memory.most = 0
		f.dropOldest()
		assert.Equal(t, []int{0, 0, 0}, []int{f.bytes, f.stubs, f.stubBytes})
	})
}

func TestResumedWatchReadsValuesOfStubs(t *testing.T) {
	t.Parallel()
	ctx := patientContext(t)
	addr, s := startServerWith(t, startNode(t), &options{dir: "/etcd"})
	f := s.own.watches.feed
	f.memory.most = 100_000
	c := dialClient(t, addr)
	created := <-c.Watch(ctx, "/other", clientv3.WithCreatedNotify())

	values := []string{""}
	for i := range 20 {
		values = append(values, fmt.Sprint(i, strings.Repeat(" ", 1000)))
		_, err := c.Put(ctx, "/a", values[i+1])
		assert.Equal(t, nil, err)
	}
	poll.Until(t, "the feed has stubs", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.stubs > 0
	})

	answers := c.Watch(ctx, "/a", clientv3.WithRev(created.Header.Revision+1), clientv3.WithPrevKV())
	for len(values) > 1 {
		a := <-answers
		assert.T(t, len(a.Events) > 0, a.Err())
		for _, ev := range a.Events {
			assert.Equal(t, values[:2], []string{string(ev.PrevKv.GetValue()), string(ev.Kv.Value)})
			values = values[1:]
		}
	}
	_, err := c.Put(ctx, "/a", "live")
	assert.Equal(t, nil, err)
	assert.Equal(t, "live", string((<-answers).Events[0].Kv.Value))
}

// A watch ends if it has missed a change whose value is gone. Other changes do not affect it.
func TestStubsOutlastHistory(t *testing.T) {
	t.Parallel()
	for changed, ends := range map[string]bool{"/barrier": true, "/other": false} {
		path := keyDir("/etcd").path(changed)
		w, _ := watchWithoutHistory(t, fileAt(1000, ctl.ID, "A"), fileAt(4000, path, ""))
		f, sent := newFeed(w.keyStore, newFeedMemory(2000)), new(sentAnswers)
		f.run, f.floor, f.began = new(feedRun), 2000, 2000
		f.add(w.ctx, []client.Event{{Path: path, Rev: 3000}, {Path: path, Rev: 4000}})
		f.trimValues()

		w.feed, w.stream, w.next = f, sent, 2001
		assert.Equal(t, nil, w.sendNext(w))
		w.running.Wait()
		assert.Equal(t, !ends, w.live, changed)
		assert.Equal(t, ends, len(sent.all) == 1 && sent.all[0].CompactRevision > 0, changed)
	}
}
