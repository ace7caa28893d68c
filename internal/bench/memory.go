package main

import (
	"context"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// These constants configure the measurement of the memory that clients use.
const (
	idleClients    = 2000
	furtherWatches = 10 // of each client, after the first
)

// measureMemory measures what idle clients cost a new node. After many writes its heap would
// already have room for them.
func (b *bench) measureMemory(ctx context.Context, t *table) error {
	t.columns, t.once = append(t.columns, "kB"), true
	all, err := startSystems(ctx, b.disk, b.withJournals(1, true))
	if err != nil {
		return err
	}
	defer all.stop()

	pid := all[0].procs[0].Cmd.Process.Pid
	before, err := testcluster.ResidentMemory(pid)
	if err != nil {
		return err
	}

	clients := make([]*client.Client, idleClients)
	for _, more := range []struct {
		what    string
		watches int
	}{{"an idle connection", 0}, {"its first watch", 1}, {"each further watch", furtherWatches}} {
		for i := range clients {
			if clients[i] == nil {
				if clients[i], err = (client.Config{Pinned: true}).Dial(ctx, all[0].addrs[0]); err != nil {
					return err
				}
				defer clients[i].Close()
			}
			for w := range more.watches {
				if _, err := clients[i].OneFile().Watch(ctx, fmt.Sprintf("/idle/%d/%d/%d", i, more.watches, w), 0); err != nil {
					return err
				}
			}
		}

		now, err := testcluster.ResidentMemory(pid)
		if err != nil {
			return err
		}
		t.add(more.what, 1, float64(now-before)/1e3/float64(idleClients*max(more.watches, 1)))
		before = now
	}
	return nil
}
