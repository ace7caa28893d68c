package snapshot

import (
	"net"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// A node that leaves knows that another one is copying its tree, however long that takes.
func TestSendingIsSeen(t *testing.T) {
	here, there := net.Pipe()
	now := int64(0)
	s := send{
		copies: NewCopies(func() int64 { now++; return now }),
		conn:   proto.NewConn(here, proto.ConnConfig{}),
		stall:  time.NewTimer(time.Hour),
	}
	defer s.conn.Close()

	reader := proto.NewConn(there, proto.ConnConfig{})
	defer reader.Close()
	go func() {
		for reader.Read() == nil {
			for _, ok := reader.Next(); ok; _, ok = reader.Next() {
			}
		}
	}()

	for range 3 {
		before := now
		assert.Equal(t, nil, s.sendChunk(new(proto.SnapshotChunk)))
		assert.T(t, s.copies.latest.Load() > before)
	}
}
