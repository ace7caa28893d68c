package server

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/proto"
)

func TestStatus(t *testing.T) {
	h := start(t, func(cfg *Config) {
		cfg.Status = func(context.Context) (*proto.Status, error) { return &proto.Status{ID: "me", Member: true}, nil }
	})
	h.node.write(t, set(t, "/a", ""))
	c := dial(t, h)
	c.send(a(checkin).path("s").rev(0))
	c.expect("flags 3")
	c.send(a(proto.Request_STATUS).tag(9).path("/ bad").rev(-7))
	r := c.recv()
	assert.T(t, r.GetTag() == 9 && r.GetFlags() == 3, show(r))
	var s proto.Status
	assert.Equal(t, nil, json.Unmarshal(r.Value, &s))
	assert.Equal(t, proto.Status{ID: "me", Member: true, Rev: 2, Applied: 2, FirstKept: 1, Sessions: 1, Clients: 1,
		MaxClients: DefaultMaxClients, MaxStreams: DefaultMaxStreams, Bytes: 645, MaxBytes: -1, Rights: proto.RightsAdmin,
		MaxHistory: 360_000, MaxHistoryBytes: 256 << 20}, s)
}

// TestStatusAfterRead: a member without a read lease reads first, to find out whether it gets one.
// If no majority answers in time, the status says that it has none.
func TestStatusAfterRead(t *testing.T) {
	reads, lease := 0, int64(0)
	status := func(context.Context) (*proto.Status, error) { return &proto.Status{Member: true, LeaseMS: lease}, nil }
	sync := func(context.Context) error { reads++; lease = 47; return nil }
	for _, exp := range []int{1, 1} { // the second status needs no read
		st, err := StatusAfterRead(t.Context(), status, sync)
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(47), st.LeaseMS)
		assert.Equal(t, exp, reads)
	}

	lease = 0
	st, err := StatusAfterRead(t.Context(), status, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(0), st.LeaseMS)
}

// Clients take any response without the mark as a recovery, so errors have it too.
func TestSickNodeMarksResponses(t *testing.T) {
	var sick atomic.Bool
	c := dial(t, start(t, func(cfg *Config) { cfg.Sick = &sick }))
	for _, isSick := range []bool{false, true, false} {
		sick.Store(isSick)
		for _, path := range []string{"/a", "/ bad"} {
			c.send(a(proto.Request_GET).path(path))
			r := c.recv()
			assert.Equal(t, []bool{isSick, isSick}, []bool{r.Sick != nil, r.GetSick()}, path)
		}
	}
}
