package server

import (
	"encoding/json"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
)

func (c *conn) serveStatus(i int32) error {
	who := c.who
	c.startJob(&c.cheapJobs, func() {
		r := reply{flags: valid | done}
		var st *proto.Status
		if st, r.err = api.StatusAfterRead(c.ctx, c.cfg.Node); r.err == nil {
			visible.HideStatus(st, who.User())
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
	if !c.who.User().IsAdmin() {
		return errNoAccess
	}
	c.startJob(&c.cheapJobs, func() {
		r := reply{flags: valid | done}
		r.value, r.err = json.Marshal(c.cfg.Node.Clients(c.ctx))
		c.awaitFinish(i, &r)
	})
	return nil
}
