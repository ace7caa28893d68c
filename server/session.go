package server

import (
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// serveCheckin creates a session if the revision is 0, unless files of an earlier session of that name
// are left. Otherwise it renews the session. The response to a renewal is delayed, so a client that
// renews again after each response needs no timer. The delay is half of the cluster's lease, so a
// session with a shorter lease gets its response without delay.
func (c *conn) serveCheckin(i int32) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	name := string(c.call.Path)
	if err := api.CheckSession(name); err != nil {
		return err
	}

	v := c.cfg.Store.View()
	if c.call.Rev != store.Missing && api.LeaseOf(v, name) >= api.Lease(v) {
		if err := c.reserveDelay(i); err != nil {
			return err
		}
	}
	return c.propose(i, api.SessionSteps(v, name, c.call.Rev, 0, ""), c.fields[:0])
}

// serveESet sets a file that is deleted when the session ends.
func (c *conn) serveESet(i int32) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	if !c.call.All(proto.HasSession) {
		return missingArg("session")
	}
	if err := api.CheckSession(borrowString(c.call.Session)); err != nil {
		return err
	}
	path, session := string(c.call.Path), string(c.call.Session)
	if path == "/" {
		return store.ErrIsDir
	}
	return c.propose(i, api.EphemeralSteps(path, c.call.Value, c.call.Rev, session), c.fields[:0])
}

// reserveDelay counts a CHECKIN whose response will be delayed toward the limit on streams. That limit
// is below MaxOutstanding, so such requests alone never make the server stop reading the connection.
func (c *conn) reserveDelay(i int32) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.addStreamLocked(i)
	c.requests.all[i].delayed = err == nil
	return err
}

// delayCheckinLocked schedules the answer to an applied CHECKIN for half a lease from now.
func (c *conn) delayCheckinLocked(i int32) {
	if c.closed || c.requests.all[i].silent {
		c.finishLocked(i, &reply{flags: valid | done})
		return
	}

	c.requests.setMutation(i, nil) // the write is done, but the request may stay for long
	c.signalRoomLocked()
	timer := time.AfterFunc(api.Lease(c.cfg.Store.View())/2, func() {
		c.finish(i, &reply{flags: valid | done})
		c.pc.Flush()
	})

	c.requests.all[i].stop = func() { // the caller holds the mutex
		if timer.Stop() {
			c.finishLocked(i, &reply{flags: valid | done})
		}
	}
}

// answerCheckinsLocked sends all delayed responses to CHECKINs now, and ensures that outstanding
// CHECKINs are answered without delay.
func (c *conn) answerCheckinsLocked() {
	for i := range c.requests.all {
		if s := &c.requests.all[i]; s.delayed {
			s.delayed = false
			c.removeStreamLocked(int32(i))
			if s.stop != nil {
				s.stop() // if the timer has fired, its function is about to answer
			}
		}
	}
}
