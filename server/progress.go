package server

import "encoding/binary"

// serveProgress answers with a revision up to which this connection's watches have sent all
// changes, and with the tags of the watches for which that is not known at the moment. So a client
// whose watch has been quiet for long can continue at another node, whose history may begin later
// than the last change. The response also has the milliseconds of Server.Spread.
func (c *conn) serveProgress(i int32) error {
	spread := int32(c.scratch.failover.spread().Milliseconds())
	c.mu.Lock()
	defer c.mu.Unlock()
	// Read the revision before examining the watches below. Otherwise it could cover a change that a
	// watch has not sent yet.
	r := reply{flags: valid | done, rev: c.cfg.Store.Offered()}
	r.length, r.hasLen = spread, spread > 0
	for k := range c.requests.all {
		if s := &c.requests.all[k]; s.watch != nil && s.linked && !s.watch.Quiet() {
			r.value = binary.AppendUvarint(r.value, uint64(uint32(s.tag)))
		}
	}
	c.finishLocked(i, &r)
	return nil
}
