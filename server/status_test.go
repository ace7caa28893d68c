package server

import (
	"encoding/json"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
)

func TestStatus(t *testing.T) {
	h := start(t, func(cfg *Config) {
		nodeOf(cfg).OwnStatus = &proto.Status{ID: "me", Member: true}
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
		MaxClients: api.DefaultMaxClients, MaxStreams: api.DefaultMaxWatches, Bytes: 645, MaxBytes: -1, Rights: proto.RightsAdmin,
		MaxHistory: 360_000, MaxHistoryBytes: 256 << 20}, s)
}

// Clients take any response without the mark as a recovery, so errors have it too.
func TestSickNodeMarksResponses(t *testing.T) {
	h := start(t, nil)
	c := dial(t, h)
	for _, isSick := range []bool{false, true, false} {
		h.node.Sick.Store(isSick)
		for _, path := range []string{"/a", "/ bad"} {
			c.send(a(proto.Request_GET).path(path))
			r := c.recv()
			assert.Equal(t, []bool{isSick, isSick}, []bool{r.Sick != nil, r.GetSick()}, path)
		}
	}
}
