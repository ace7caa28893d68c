package client

import (
	"context"
	"encoding/json"
	"iter"

	"github.com/ha/doozer/proto"
)

// FindExposure asks whether a copy or a move would take a file out of a user's denial. files
// yields the old and the new paths, and the old ones are at or below root. The result describes the first such
// file, or is empty if there is none. Files that the caller could not copy are ignored.
func (c *Client) FindExposure(ctx context.Context, root string, files iter.Seq2[string, string]) (string, error) {
	var lot []proto.Transfer
	for from, to := range files {
		if lot = append(lot, proto.Transfer{From: from, To: to}); len(lot) < proto.MaxTransfers {
			continue
		}
		if found, err := c.askExposure(ctx, root, lot); found != "" || err != nil {
			return found, err
		}
		lot = lot[:0]
	}
	return c.askExposure(ctx, root, lot)
}

// askExposure sends one EXPOSURE request.
func (c *Client) askExposure(ctx context.Context, root string, lot []proto.Transfer) (found string, err error) {
	cl := c.pooledCall(proto.Request_EXPOSURE)
	cl.Msg.Path = &root
	if cl.Msg.Value, err = json.Marshal(lot); err != nil {
		return "", err
	}
	r, err := c.do(ctx, cl)
	return string(r.Value), err
}
