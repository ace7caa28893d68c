package client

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

// distanceOf returns the kernel's least round trip of a new connection to addr, which no load on
// either machine changes. It returns the time that dialing took if the system does not tell, or if
// the connection leads to another port, as that of a proxy.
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

// measureDistance reports the round trip of a connection to the state machine, in the background.
// Dialing may have taken longer for other reasons than the distance.
func (cm *connManager) measureDistance(cn *conn) {
	// Ask for the watches' progress now. If the client asked later, it could move to a near node before
	// the answer arrives.
	cn.askProgress()
	cm.running.Go(func() {
		distance := reconnect.Never
		for range pings {
			begun := time.Now()
			if r := cn.roundTrip(cm.ctx, localCall(proto.Request_REV)); r.err == nil || isAnswer(r.err) {
				distance = min(distance, time.Since(begun))
			}
		}
		cm.postEvent(cn, reconnect.Measured{Distance: distance, InLongRead: cn.isInLongRead()})
	})
}

// isInLongRead reports whether the node is sending a list, such as that of Walk, or reading its
// journal. Other nodes may not have that revision, and would begin again. So the client stays.
func (c *conn) isInLongRead() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, open := range c.requests {
		if open.past || open.isStream && !open.follows {
			return true
		}
	}
	return len(c.dedicated) > 0
}
