package writer

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto"
)

// A backup watches all files, but cannot confirm a change. As a follower it would make each -wait fail.
func TestBackupIsNoFollower(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		addr, dialing := memcluster.StartNode(t, peer.Config{}).Addr, client.Config{DialContext: virtual.Dialer(t)}
		log, ended := newTold(), make(chan error)
		ctx, stop := context.WithCancel(t.Context())
		go func() { ended <- Run(ctx, Config{Dir: t.TempDir(), Addr: addr, Client: dialing, Log: slog.New(log)}) }()
		defer func() { stop(); assert.Equal(t, nil, <-ended) }()
		log.next(t, "saved a snapshot of the cluster")
		time.Sleep(time.Second)

		c, err := dialing.Dial(ctx, addr)
		assert.Equal(t, nil, err)
		defer c.Close()
		list, err := c.Watchers(ctx, &proto.WatchersQuery{Paths: []string{"/"}})
		assert.Equal(t, nil, err)
		assert.Equal(t, 0, len(list.Watchers), list)
	})
}
