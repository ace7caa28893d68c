package server

import "github.com/ha/doozer/proto"

// serveSaved receives the journal writer's report of how far the tree is on disk. Only a refusal has a
// response: the writer is saving the next changes meanwhile, and would be woken up for nothing.
func (c *conn) serveSaved(i int32) error {
	if !c.savesTree.Load() || c.cfg.Saved == nil || !c.who.User().IsAdmin() {
		return otherError("only the tool that writes the node's journal can report what is on disk")
	}
	if !c.call.All(proto.HasRev | proto.HasValue) {
		return missingArg("rev or value")
	}
	c.cfg.Store.Hold(c.call.Rev)
	c.cfg.Saved(c.call.Rev, string(c.call.Value))
	c.release(i)
	return nil
}
