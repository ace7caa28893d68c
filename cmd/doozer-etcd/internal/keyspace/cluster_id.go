package keyspace

import (
	"context"
	"hash/fnv"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
)

// clusterIDPause is the delay before a failed read of the cluster ID is repeated.
const clusterIDPause = 200 * time.Millisecond

// clusterID is the cluster ID that etcd's clients see: a hash of ctl.LastingID. It depends only on the
// tree, so all gateways agree, whenever they started. The ID of a nil clusterID is 0.
type clusterID struct{ hash atomic.Uint64 }

// followClusterID reads the cluster ID, and keeps it up to date until ctx ends: a gateway can outlive
// its cluster, which a restored or a new cluster then replaces.
func followClusterID(ctx context.Context, c *client.Client) (*clusterID, error) {
	// ctl.LastingID changes only together with ctl.ID.
	m, err := c.OneFile().Mirror(ctx, ctl.ID)
	if err != nil {
		return nil, err
	}
	id, view := new(clusterID), m.View()
	if err := id.read(ctx, c); err != nil {
		m.Close()
		return nil, err
	}

	go func() {
		defer m.Close()
		for {
			next, err := m.Next(ctx, view.Rev())
			if err != nil {
				return
			}
			view = next
			for id.read(ctx, c) != nil && wait.Sleep(ctx, clusterIDPause) {
			}
		}
	}()
	return id, nil
}

// read sets the ID from the cluster's files.
func (id *clusterID) read(ctx context.Context, c *client.Client) error {
	// ctl.ID comes first: a recovery between the two reads copies it to ctl.LastingID.
	text, _, err := c.Get(ctx, ctl.ID)
	if err != nil {
		return err
	}
	lasting, rev, err := c.Get(ctx, ctl.LastingID)
	if err != nil {
		return err
	}
	if rev != client.Missing {
		text = lasting
	}
	h := fnv.New64a()
	h.Write(text)
	id.hash.Store(h.Sum64())
	return nil
}

// get returns the latest ID.
func (id *clusterID) get() uint64 {
	if id == nil {
		return 0
	}
	return id.hash.Load()
}
