package client

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// listWatchers has a node answer WATCHERS with one response for each program. Without isWhole, the list never ends.
func listWatchers(isWhole bool, programs ...string) func(*fakeMember) {
	return func(a *fakeMember) {
		a.isOld = false
		a.answer = func(q *proto.Request) (rs []*proto.Response) {
			if q.GetVerb() != proto.Request_WATCHERS {
				return nil
			}
			for _, name := range programs {
				r := answerTo(q, int32(proto.Response_VALID))
				r.Value, _ = (&proto.Watchers{Rev: 7, Watchers: []*proto.Watcher{{Program: name}}}).MarshalVT()
				rs = append(rs, r)
			}
			if isWhole {
				rs = append(rs, answerTo(q, int32(proto.Response_DONE)))
			}
			return rs
		}
	}
}

func TestWatchersComeFromOneNode(t *testing.T) {
	failures := map[string]func(*fakeCluster){
		"lost within the list": func(w *fakeCluster) {
			w.do("a:1", listWatchers(false, "stale"))
			time.AfterFunc(time.Millisecond, func() {
				w.do("a:1", func(a *fakeMember) { a.refuse = true })
				w.cut("a:1")
			})
		},
		"no quorum": func(w *fakeCluster) {
			w.do("a:1", refuseVerb(proto.Request_WATCHERS, proto.Response_OTHER, proto.DetailNoQuorum))
		},
		"frozen": func(w *fakeCluster) { w.do("a:1", func(a *fakeMember) { a.mute = true }) },
	}
	for name, fail := range failures {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "a:1", "b:1")
				c := w.client(w.config(), "a:1")
				defer func() { c.Close(); w.serving.Wait() }()
				synctest.Wait()
				c.conns.SetNodeAddr("b:1", "b:1")
				w.do("b:1", listWatchers(true, "shop", "cart"))
				fail(w)

				list, err := c.Watchers(shortContext(t), &proto.WatchersQuery{Paths: []string{"/app"}})
				assert.Equal(t, nil, err)
				var programs []string
				for _, row := range list.Watchers {
					programs = append(programs, row.Program)
				}
				assert.Equal(t, []string{"shop", "cart"}, programs)
				assert.Equal(t, int64(7), list.Rev)
			})
		})
	}
}

func TestWatchersNeedANewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newMixedWorld(t, Config{}, "b:1")
		query := &proto.WatchersQuery{Paths: []string{"/app"}}
		_, err := c.Watchers(t.Context(), query)
		assert.T(t, errors.Is(err, ErrOldNodes) && strings.Contains(err.Error(), "upgrade the nodes first"), err)

		w.do("b:1", listWatchers(true, "shop"))
		time.Sleep(time.Minute)
		_, err = c.Watchers(t.Context(), query)
		assert.Equal(t, nil, err)
		assert.Equal(t, 0, w.got("a:1", proto.Request_WATCHERS))
	})
}
