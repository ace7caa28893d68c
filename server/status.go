package server

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Status returns the response to STATUS: the node's own status, with the figures of the store and
// the server. Config.Status must not be nil. Its error is returned.
func (s *Server) Status(ctx context.Context) (*proto.Status, error) {
	st, err := s.cfg.Status(ctx)
	if err != nil {
		return nil, err
	}

	v := s.cfg.Store.View()
	st.Rev, st.Applied, st.FirstKept = v.Rev(), v.Applied(), s.cfg.Store.FirstKept()
	if n, rev := v.Stat(ctl.Sessions); rev == store.Dir {
		st.Sessions = n
	}

	sizes := s.cfg.Store.Sizes()
	st.Bytes, st.MaxBytes = sizes.Bytes, statusLimit(s.cfg.Store.Limit())
	st.MaxHistory, st.MaxHistoryBytes = sizes.MaxChanges, sizes.MaxHistoryBytes
	for _, q := range s.cfg.Store.Quotas() {
		st.Quotas = append(st.Quotas, proto.QuotaStatus{Dir: q.Dir, Bytes: q.Used, MaxBytes: statusLimit(q.Max)})
	}

	used := s.limits.Usage()
	st.Clients, st.MaxClients = used.Clients, s.cfg.MaxClients
	st.Streams, st.MaxStreams = used.Watches, s.cfg.MaxAllStreams
	if st.Refused = used.Refused; st.Refused > 0 {
		st.RefusedMS = time.Since(used.RefusedAt).Milliseconds()
	}
	return st, nil
}

// statusLimit returns a limit in the form for proto.Status, where -1 stands for none.
func statusLimit(limit int64) int64 {
	if limit == store.NoBound {
		return -1
	}
	return limit
}

func (c *conn) serveStatus(i int32) error {
	if c.cfg.Status == nil {
		return errUnknownVerb
	}
	who := c.who
	c.startJob(func() {
		r := reply{flags: valid | done}
		var st *proto.Status
		if st, r.err = api.StatusAfterRead(c.ctx, c.srv.Status, c.cfg.Sync); r.err == nil {
			sight.HideStatus(st, who.User())
			st.Rights = rightsOf(who.User())
			r.value, r.err = json.Marshal(st)
		}
		c.awaitFinish(i, &r)
	})
	return nil
}

func rightsOf(u *rights.User) proto.Rights {
	switch {
	case u.IsAdmin():
		return proto.RightsAdmin
	case u == rights.Reader():
		return proto.RightsReader
	}
	return proto.RightsRules
}

func (c *conn) serveClients(i int32) error {
	switch {
	case !c.who.User().IsAdmin():
		return errNoAccess
	case c.cfg.Clients == nil:
		return errUnknownVerb
	}
	c.startJob(func() {
		r := reply{flags: valid | done}
		r.value, r.err = json.Marshal(c.cfg.Clients(c.ctx))
		c.awaitFinish(i, &r)
	})
	return nil
}
