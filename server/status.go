package server

import (
	"encoding/json"

	"github.com/ha/doozer/internal/api"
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
			st.Rights = who.User().Level()
			r.value, r.err = json.Marshal(st)
		}
		c.awaitFinish(i, &r)
	})
	return nil
}

func (c *conn) serveClients(i int32) error {
	u := c.who.User()
	if !u.IsMonitor() {
		return errNoAccess
	}
	c.startJob(&c.cheapJobs, func() {
		list := c.cfg.Node.Clients(c.ctx)
		if !u.IsAdmin() {
			list.Secrets = nil
		}
		r := reply{flags: valid | done}
		r.value, r.err = json.Marshal(list)
		c.awaitFinish(i, &r)
	})
	return nil
}

func (c *conn) serveRules(i int32) error {
	u := c.who.User()
	c.startJob(&c.cheapJobs, func() {
		r := reply{flags: valid | done}
		r.value, r.err = json.Marshal(u.Describe())
		c.awaitFinish(i, &r)
	})
	return nil
}
