package server

import (
	"errors"
	"sync/atomic"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// writeID returns the id of the current request, a write, if it has one.
func (c *conn) writeID() (store.WriteID, error) {
	if !c.call.All(proto.HasID) {
		return store.WriteID{}, nil
	}
	return api.NewWriteID(c.who, c.call.ID, c.call.Stamp)
}

// failoverFields has the fields of a response that a client needs to repeat its requests at another
// node.
type failoverFields struct {
	srv      *Server
	stamp    [store.StampLen]byte
	spreadMs int32
	recorded bool
	sentAway atomic.Bool // the client has had its turn in the node's handover
}

// fill sets Stamp, SpreadMs and Recorded in m, the response to the request s. err is the request's
// error, or nil.
func (f *failoverFields) fill(m *proto.Response, s *request, err error) {
	m.Stamp, m.SpreadMs, m.Recorded = nil, nil, nil
	if f.recorded = s.recorded; f.recorded {
		m.Recorded = &f.recorded
	}
	if !s.wantsStamp || errors.Is(err, errNoAccess) {
		return
	}

	if stamp, ok := f.srv.cfg.Store.View().Stamp(); ok {
		m.Stamp = stamp.Append(f.stamp[:0])
	}
	if f.spreadMs = int32(f.spread().Milliseconds()); f.spreadMs > 0 {
		m.SpreadMs = &f.spreadMs
	}
}
