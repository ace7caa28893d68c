package server

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// The cluster C has the history of A and B. The recovery of A has lost writes, and that of B none.
// "Too late" names the first revision that would do.
func TestWatchesAfterRecoveries(t *testing.T) {
	h := start(t, nil)
	for range 7 {
		h.node.write(t, set(t, "/a", ""))
	}
	h.node.write(t, set(t, ctl.ID, "C"), set(t, ctl.Lost, "1 3\n4 6"), set(t, ctl.Continues, "B 4 C 6"))

	for _, verb := range []proto.Request_Verb{proto.Request_WAIT, proto.Request_WATCH} {
		for glob, first := range map[string]int64{"/a": 4, "/**": 7} {
			c := dial(t, h)
			c.send(a(verb).path(glob).rev(first - 1))
			r := c.recv()
			assert.Equal(t, []any{proto.Response_TOO_LATE, first}, []any{r.GetErrCode(), r.GetAt()}, verb, glob)
			assert.T(t, strings.HasPrefix(r.GetErrDetail(), proto.DetailRecovered+": "), r.GetErrDetail())
			c.send(a(verb).path(glob).rev(first))
			assert.Equal(t, first, c.recv().GetRev(), verb, glob)
		}
	}
}

// A history from a journal lacks changes of status files from before the cluster served.
func TestRefusalNamesTheEndOfASummary(t *testing.T) {
	old, err := store.NewAt(store.Config{}, 2)
	assert.Equal(t, nil, err)
	r, err := old.Replay(store.Config{})
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, r.Succeed(2, 15, []store.File{{Path: ctl.Lost, Value: []byte("2 10"), Rev: 12}}))
	st, err := r.Store(15, 15)
	assert.Equal(t, nil, err)

	a := scratch{store: st, code: proto.Response_TOO_LATE}
	all := store.MustCompileGlob("/**")
	for _, from := range []int64{3, 11, 15} {
		_, err := api.Watch(st, all, from)
		assert.Equal(t, int64(16), a.revOfError(&request{verb: proto.Request_WATCH}, &reply{err: err}), from)
	}
	_, err = api.Watch(st, all, 16)
	assert.Equal(t, nil, err)
}
