package conn

import (
	"cmp"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/sys/socket"
	"github.com/ha/doozer/proto"
)

const pings = 3 // round trips per measurement; the fastest counts, as noise only adds time

// distanceOf returns the minimum round-trip time that the kernel has measured for a new connection to
// addr. Load on either machine does not change that time. It returns took, the duration of the dial, if
// the system has no measurement, or if the connection leads to another port, such as a proxy's.
func distanceOf(nc net.Conn, addr string, took time.Duration) time.Duration {
	tcp, _ := nc.(*net.TCPConn)
	if tcp == nil {
		return took
	}
	var s socket.Conn
	s.Init(tcp)
	remote, ok := tcp.RemoteAddr().(*net.TCPAddr)
	if !ok || !s.OK() || !strings.HasSuffix(addr, ":"+strconv.Itoa(remote.Port)) {
		return took
	}
	return min(took, cmp.Or(s.RoundTrip(), took))
}

// measureDistance measures the round-trip time of cn in the background, and reports it to the state
// machine. The first estimate, from the dial, may be too high for reasons other than distance.
func (cm *Manager) measureDistance(cn *Conn) {
	// Ask for the watches' progress now. If the client asked later, it could move to a near node before
	// the answer arrives.
	cn.askProgress()
	cm.running.Go(func() {
		distance := reconnect.Never
		for range pings {
			begun := time.Now()
			if r := cn.roundTrip(cm.ctx, localCall(proto.Request_REV)); r.Err == nil || IsAnswer(r.Err) {
				distance = min(distance, time.Since(begun))
			}
		}
		cm.PostEvent(cn, reconnect.Measured{Distance: distance, InLongRead: cn.isInLongRead()})
	})
}

// isInLongRead reports whether the node is sending a list, such as that of Walk, or reading its journal.
// The client does not move to a nearer node then, because that node may lack the read's revision, and
// would have to start again.
func (c *Conn) isInLongRead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, open := range c.requests {
		if open.past || open.isStream && !open.follows {
			return true
		}
	}
	return len(c.dedicated) > 0
}
