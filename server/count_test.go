package server

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/tally"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestRequestsAreCounted(t *testing.T) {
	var counts tally.Counters
	h := start(t, func(cfg *Config) { cfg.Counts = &counts })
	c := dial(t, h)
	c.send(a(proto.Request_WATCH).tag(1).path("/**"), a(proto.Request_SET).tag(2).path("/a").rev(-1),
		a(proto.Request_SET).tag(2).path("/a").rev(-1),
		a(proto.Request_GET).tag(3).path("/a"), a(-7).tag(4), a(proto.Request_SET).tag(5).path("/b").rev(-1))
	for range 7 { // a response to each request, and two changes
		c.recv()
	}

	c.expectQuiet() // then everything before it is counted
	got := map[proto.Request_Verb]int64{}
	for verb := range counts.Requests {
		if n := counts.Requests[verb].Load(); n > 0 && verb != int(proto.Request_SELF) {
			got[proto.Request_Verb(verb)] = n
		}
	}
	assert.Equal(t, map[proto.Request_Verb]int64{proto.Request_WATCH: 1, proto.Request_SET: 3, proto.Request_GET: 1,
		proto.Request_NOP: 1}, got)
	assert.Equal(t, int64(2), counts.Events.Load())
}

func TestErrorsAndBytesAreCounted(t *testing.T) {
	var counts tally.Counters
	h := start(t, func(cfg *Config) { cfg.Counts = &counts })
	c := dial(t, h)
	c.send(a(proto.Request_SET).tag(1).path("/a").rev(-1), a(proto.Request_SET).tag(1).path("/a").rev(-1))
	c.recv()
	c.recv()
	for _, err := range []error{api.ErrOutcomeUnknown, api.ErrReadonly, api.ErrReadonly, &store.QuotaError{}} {
		h.node.set(func() { h.node.failWith = err })
		c.send(a(proto.Request_DEL).path("/a").rev(-1))
		c.recv()
	}

	h.node.set(func() { h.node.failWith = api.ErrNoQuorum })
	c.send(a(proto.Request_GET).path("/a"))
	c.recv()
	h.node.set(func() { h.node.failWith = nil })
	c.expectQuiet() // then everything before it is counted
	got := map[proto.Response_Err]int64{}
	for code := range counts.Errors {
		if n := counts.Errors[code].Load(); n > 0 {
			got[proto.Response_Err(code)] = n
		}
	}

	assert.Equal(t, map[proto.Response_Err]int64{proto.Response_TAG_IN_USE: 1, proto.Response_READONLY: 2}, got)
	assert.Equal(t, int64(1), counts.Unknown.Load())
	assert.Equal(t, int64(1), counts.NoQuorum.Load())
	assert.Equal(t, int64(1), counts.Full.Load())
	assert.T(t, counts.Clients.Received.Load() > 20, counts.Clients.Received.Load())
	assert.T(t, counts.Clients.Sent.Load() > 20, counts.Clients.Sent.Load())
}
