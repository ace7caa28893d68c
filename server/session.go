package server

import (
	"path"
	"slices"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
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
	err := c.proposeSteps(i, api.SessionSteps(v, name, c.call.Rev, 0, ""))
	if err == nil && c.call.Rev != store.Missing {
		c.markRenewal(ctl.Sessions + "/" + name)
	}
	return err
}

// markRenewal marks the latest proposal as a renewal, which may overtake the connection's other writes.
// It does so only if the session's file exists, because a renewal must not overtake the write that
// creates that file.
func (c *conn) markRenewal(file string) {
	_, rev := c.cfg.Store.View().Get(file)
	c.proposals[len(c.proposals)-1].Renews = rev > 0
}

// isRenewal reports whether a transaction changes only the file of an existing session.
func isRenewal(steps []store.Step) bool {
	i := slices.IndexFunc(steps, func(s store.Step) bool { return !s.Kind.IsCheck() })
	return i > 0 && i == len(steps)-1 && steps[i].Kind == store.Set && steps[i].Rev == store.Clobber &&
		store.IsSession(steps[i].Path)
}

// noteRenewal records the time of a renewal, and returns how long the renewal may wait to be batched
// with others. file is the path of the session's file.
func (c *conn) noteRenewal(file string) time.Duration {
	before := c.renewed
	c.renewed = time.Now()
	return api.RenewalWait(c.cfg.Store.View(), path.Base(file), c.renewed.Sub(before))
}

// serveESet sets a file that is deleted when the session ends.
func (c *conn) serveESet(i int32) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	if !c.call.All(proto.HasSession) {
		return missingArg("session")
	}
	if len(c.call.Value) > c.cfg.MaxValue-len(c.call.Session) {
		return store.ErrValueTooLarge
	}

	if err := api.CheckSession(borrowString(c.call.Session)); err != nil {
		return err
	}
	path, session := string(c.call.Path), string(c.call.Session)
	if path == "/" {
		return store.ErrIsDir
	}
	return c.proposeSteps(i, api.EphemeralSteps(path, c.call.Value, c.call.Rev, session))
}

// proposeSteps proposes a transaction that the server has made for a CHECKIN or ESET.
func (c *conn) proposeSteps(i int32, steps []store.Step) error {
	c.cfg.Wall.Add(c.cfg.Store.View(), c.author, steps)
	m, err := store.EncodeTxn(steps)
	return c.propose(i, m, api.WithoutStep(err))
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
