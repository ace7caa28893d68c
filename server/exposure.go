package server

import (
	"encoding/json"
	"fmt"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// serveExposure says whether a copy or a move would take a file out of a denial. It leaves out the files that
// the client could not copy, so that the answer tells nothing about the rules for other paths.
func (c *conn) serveExposure(i int32) error {
	root := string(c.call.Path)
	transfers, err := parseTransfers(root, c.call.Value)
	if err != nil {
		return err
	}
	who, bytes := c.who.User(), streamBytes+2*c.frameBytes
	c.startJob(&c.expensiveJobs, func() {
		ctx, stop := c.beginRead(i)
		defer stop()
		if !c.takeTurnUnlessLeft(ctx, i, bytes) {
			c.release(i)
			return
		}
		r := reply{flags: valid | done}
		found := rights.FindExposure(c.cfg.Node.Users().All(), root, func(yield func(from, to string) bool) {
			for _, t := range transfers {
				mayRead, _ := who.May(rights.Read, t.From)
				mayWrite, _ := who.May(rights.Write, t.To)
				if c.ctx.Err() != nil || mayRead && mayWrite && !yield(t.From, t.To) {
					return
				}
			}
		})
		if r.err = c.ctx.Err(); found != nil {
			r.value = []byte(found.TextFor(who))
		}
		c.awaitFinish(i, &r)
	})
	return nil
}

// parseTransfers checks the path of an EXPOSURE request, and decodes its value.
func parseTransfers(root string, value []byte) (transfers []proto.Transfer, _ error) {
	if err := store.CheckPath(root); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(value, &transfers); err != nil {
		return nil, fmt.Errorf("the value is no list of transfers: %w", err)
	}
	if len(transfers) > proto.MaxTransfers {
		return nil, fmt.Errorf("too many transfers: ask about at most %d at a time", proto.MaxTransfers)
	}
	for _, t := range transfers {
		if store.CheckPath(t.From) != nil || store.CheckPath(t.To) != nil {
			return nil, store.ErrBadPath
		}
	}
	return transfers, nil
}
